//! Counts the instructions of a point's nodes, over a run in virtual time.
//!
//! A node in real time polls, and its batches depend on the machine's speed. In virtual time it takes the same turns on every
//! machine. The run has a process of its own, so that its allocator is in the same state each time.
//!
//! All turns of the nodes count: protocol, log in memory, sessions, state machine and allocator. Transports, the
//! kernel, the writing of logs and faults are left out, so points that differ only in them have equal counts. So are
//! snapshots, unless `cluster.snapshot_slots` is reached. The coordinators of transactions count as clients. Protocols
//! without commands, such as gossip and failure detection, have no counts.
//!
//! To count transports too, run a closed loop with `threads=shared` under `taskset -c 0 valgrind --tool=callgrind`. On
//! a single thread, no idle polling inflates the count.

use std::io;
use std::path::Path;
use std::process::{Child, Command, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use quorumbench_config::spec::{CounterName, Durability, Point, Run, TransportName};
use quorumbench_machines::host::instructions::{self, Callgrind, HardwareCounter, Instructions};
use quorumbench_machines::process::channel::{Inlet, Outlet};
use quorumbench_machines::process::child::{self, ChildError};
use quorumbench_machines::process::error::DriveError;
use quorumbench_transports::Clock;
use serde::{Deserialize, Serialize};

use super::conductor::conduct;
use super::faults::running::Cluster as _;
use super::nodes::setup::RecordOptions;
use super::reports::control::Control;
use super::reports::roles::{self, RoleCounter};
use super::virtual_time::World;

/// Subcommand of the process that counts.
const COUNT: &str = "count";
/// Answers after which the load ends, unless `run.until_answered` is set.
///
/// The load ends after `run.duration` at the latest.
const COMMANDS: u64 = 20_000;
/// Time of a sync in place of a real disk, so that replicas make records and wait for them.
const SYNC: Duration = Duration::from_micros(100);

/// The result of a counted run.
#[derive(Debug, Serialize, Deserialize)]
struct Counted {
    commands: u64,
    /// Counts of a hardware counter, in the order of the roles.
    roles: [u64; 3],
}

/// Counts the instructions of a point; `None` if it asks for none. Valgrind's files lie in `folder` meanwhile.
pub fn count(
    point: &Point,
    run: Run,
    folder: &Path,
    interrupted: &AtomicBool,
) -> Result<Option<Instructions>, DriveError> {
    let counted = match instructions::available(point.counter) {
        Ok(CounterName::Off) => return Ok(None),
        Ok(counter) => count_in_child(&in_virtual_time(point, counter), run, folder, interrupted),
        Err(error) => Err(error),
    };
    if interrupted.load(Ordering::Relaxed) {
        return Err(DriveError::Interrupted);
    }
    counted.map(Some).map_err(DriveError::at(KEY))
}

/// The key that errors name.
pub const KEY: &str = "`run.instructions`";

fn in_virtual_time(point: &Point, counter: CounterName) -> Point {
    let mut point = point.clone();
    point.cluster.transport = TransportName::Sim;
    point.counter = counter;
    point.until_answered.get_or_insert(COMMANDS);
    if std::mem::replace(&mut point.storage.durability, Durability::None) != Durability::None {
        point.cost.sync = SYNC;
    }
    point
}

fn count_in_child(point: &Point, run: Run, folder: &Path, interrupted: &AtomicBool) -> io::Result<Instructions> {
    let program = child::program_for_others()?;
    let callgrind = (point.counter == CounterName::Valgrind).then(|| Callgrind::new(folder)).transpose()?;
    let mut command = match &callgrind {
        Some(callgrind) => callgrind.command(program.as_os_str()),
        None => Command::new(program),
    };
    // The allocator would return memory to the system by the clock.
    command.env("MIMALLOC_PURGE_DELAY", "-1");
    let (process, stream) = child::start_as(&mut command, COUNT)?;
    // The command holds the child's end of the socket open.
    drop(command);
    let sent = Outlet::new(stream.try_clone()?).send(&(point, Run { warmup: Duration::ZERO, ..run }));
    let status = wait(process, interrupted)?;
    let answer = sent.and_then(|()| Inlet::new(stream).receive::<Result<Counted, String>>()).ok().flatten();
    let answer =
        answer.ok_or_else(|| io::Error::other(format!("the process that counts instructions ended with {status}")))?;
    let Counted { commands, mut roles } = answer.map_err(io::Error::other)?;
    if let Some(mut callgrind) = callgrind {
        for (count, symbol) in roles.iter_mut().zip(roles::symbols()) {
            *count = callgrind.count(Some(symbol))?;
        }
    }
    if commands == 0 {
        return Err(io::Error::other("no command completed in the simulation; raise run.duration"));
    }
    if roles == [0; 3] {
        return Err(io::Error::other("the program was stripped of its symbols, or replaced while it ran"));
    }
    let mut instructions = Instructions::new(point.counter, roles.iter().sum(), commands);
    instructions.optimised = Some(!cfg!(debug_assertions));
    [instructions.leader, instructions.followers, instructions.clients] =
        roles.map(|count| (count > 0).then(|| count as f64 / commands as f64));
    Ok(instructions)
}

/// Waits for the process, and kills it if the run is interrupted.
fn wait(mut process: Child, interrupted: &AtomicBool) -> io::Result<ExitStatus> {
    loop {
        if interrupted.load(Ordering::Relaxed) {
            process.kill()?;
        }
        if let Some(status) = process.try_wait()? {
            return Ok(status);
        }
        thread::sleep(Duration::from_millis(10));
    }
}

/// Serves as the process that counts.
pub fn serve() -> Result<(), ChildError> {
    let by_hand = ChildError::ByHand { subcommand: COUNT, setting: ["run.instructions", CounterName::Auto.name()] };
    let stream = child::parent()?.ok_or(by_hand)?;
    let outlet = Outlet::new(stream.try_clone()?);
    let (point, run): (Point, Run) = Inlet::new(stream).receive()?.ok_or(ChildError::Failed)?;
    Ok(outlet.send(&counted_run(&point, run).map_err(|error| error.to_string()))?)
}

/// Runs a point in virtual time, and counts from the first command to the last answer. The seed is fixed, so that all
/// repetitions and all runs count the same turns.
fn counted_run(point: &Point, run: Run) -> Result<Counted, DriveError> {
    const SEED: u64 = 1;
    let failed = DriveError::at("the hardware counter");
    let hardware = (point.counter == CounterName::Hardware).then(HardwareCounter::of_thread).transpose();
    let control = Control::new(Clock::start());
    let mut world = Box::new(World::new(point, SEED, &[], RecordOptions::default(), &control, &mut || true));
    world.counter = Some(RoleCounter::new(hardware.map_err(failed)?));
    conduct(&mut *world, point, run, SEED, &[], &AtomicBool::new(false), &mut |_| ())?;
    let roles = world.counter.take().expect("the counter was set before the run").into_counts().map_err(failed)?;
    let tally = world.end()?.take_recording(&control).ok_or(DriveError::Interrupted)?.tally;
    Ok(Counted { commands: tally.intended - tally.unanswered, roles })
}
