//! The agent: the process `quorumbench host`, which starts and ends the nodes of its host, and relays their messages.
//!
//! The end of its connection ends it, whatever the cause, and with it every process, port and file of the run.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{self, Child};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use std::{env, mem, thread};

use parking_lot::Mutex;
use quorumbench_config::spec::Placement;
use quorumbench_config::text::console::{STOPS, exit};
use quorumbench_config::threading::spawn_named;
use quorumbench_transports::uring;
use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;

use super::address;
use super::clock::now;
use super::connection::SILENCE;
use super::echo::{self, Echo};
use super::logs::Logs;
use super::message::{FromAgent, Hello, Question, ToAgent};
use super::observer::Observer;
use super::relay::{Held, relay};
use super::route::datagram_bytes;
use crate::host::disk::Disk;
use crate::host::doctor::{Counts, Deltas, examine, try_out};
use crate::host::{self, Root};
use crate::process::channel::{Inlet, Outlet};
use crate::process::child::{self, ChildError};
use crate::process::ports::{self, ReservedPort};

/// Subcommand that starts an agent.
pub(super) const SUBCOMMAND: &str = "host";

/// Serves the conductor at the other end of standard input and output, until that is gone.
///
/// # Errors
/// [`ChildError`].
pub fn host() -> Result<(), ChildError> {
    if io::stdin().is_terminal() {
        let setting = ["cluster.placement", Placement::Hosts.name()];
        return Err(ChildError::ByHand { subcommand: SUBCOMMAND, setting });
    }
    // Children run the program that this process runs, even if its file has been replaced meanwhile.
    child::set_program("/proc/self/exe");
    let outlet = Outlet::new(io::stdout().as_fd().try_clone_to_owned()?);
    let mut inlet = Inlet::new(io::stdin().as_fd().try_clone_to_owned()?);
    outlet.send(&FromAgent::Hello(Box::new(hello())))?;
    let agent = Arc::new(Agent::new(outlet));
    let watching = Arc::clone(&agent);
    spawn_named("watch", move || watching.watch())?;
    // This thread starts all children: the kernel kills them when it ends.
    while let Ok(Some(message)) = inlet.receive() {
        agent.heard.store(now().0, Ordering::Relaxed);
        agent.take(message);
    }
    agent.leave(0)
}

fn hello() -> Hello {
    let root = Root::default();
    // Set by sshd: the client's address and port, and then the server's (ssh(1)).
    let connection = env::var("SSH_CONNECTION").unwrap_or_default();
    let reached_at = connection.split_whitespace().nth(2).and_then(|address| address.parse().ok());
    let addresses = host::addresses(&root);
    // Slurm passes on the variable of the host on which the job was begun.
    let reached_at = reached_at.filter(|address| addresses.contains(address));
    Hello {
        version: host::version().to_owned(),
        machine: machine(),
        cores: host::cpus::idle_first(),
        addresses,
        reached_at,
        description: host::describe().to_string(),
    }
}

/// Identifies this machine. Containers on one machine have the same value.
pub(super) fn machine() -> String {
    Root::default().word("/proc/sys/kernel/random/boot_id").unwrap_or_default()
}

#[derive(Debug)]
struct Agent {
    outlet: Outlet,
    /// Time of the conductor's last message.
    heard: AtomicU64,
    children: Mutex<BTreeMap<u32, Running>>,
    /// Set while the agent ends, and no child may start.
    leaves: AtomicBool,
    point: Mutex<PointState>,
    /// The kernel's counters at the last [`Question::Watched`].
    counts: Mutex<Counts>,
}

/// Ports and logs of one point. Dropping it gives them back and removes them.
#[derive(Debug, Default)]
struct PointState {
    ports: Vec<ReservedPort>,
    echoes: Vec<Echo>,
    observer: Option<Observer>,
    /// Messages that wait for [`Question::Held`], by child.
    held: BTreeMap<u32, Arc<Held>>,
    /// Removed last, when no process writes to it any more.
    logs: Option<Logs>,
}

/// A node's process.
#[derive(Debug)]
struct Running {
    process: Arc<Mutex<Child>>,
    socket: Arc<UnixStream>,
    peak_rss_bytes: u64,
}

/// Time between two checks whether the conductor is still there, or this process is to end.
const LOOK: Duration = Duration::from_millis(100);
/// Time between two checks whether a process whose socket is closed has ended.
const ENDS: Duration = Duration::from_micros(500);

impl Agent {
    fn new(outlet: Outlet) -> Self {
        Self {
            outlet,
            heard: AtomicU64::new(now().0),
            children: Mutex::default(),
            leaves: AtomicBool::new(false),
            point: Mutex::default(),
            counts: Mutex::new(Counts::read(&Root::default())),
        }
    }

    /// Ends this process when a signal asks for it, or when the conductor has been silent for long: ssh does not tell that a
    /// connection is cut.
    fn watch(&self) {
        let asked = Arc::new(AtomicBool::new(false));
        for signal in STOPS {
            let _ = signal_hook::flag::register(signal, Arc::clone(&asked));
        }
        loop {
            thread::sleep(LOOK);
            let silent_ns = now().0.saturating_sub(self.heard.load(Ordering::Relaxed));
            if asked.load(Ordering::Relaxed) || silent_ns > SILENCE.as_nanos() as u64 {
                self.leave(exit::FAILED);
            }
        }
    }

    /// Ends all children, removes their logs, and ends this process.
    fn leave(&self, code: u8) -> ! {
        self.leaves.store(true, Ordering::Relaxed);
        let children: Vec<_> = self.children.lock().values().map(|child| Arc::clone(&child.process)).collect();
        for child in children {
            let mut child = child.lock();
            let _ = child.kill();
            let _ = child.wait();
        }
        *self.point.lock() = PointState::default();
        process::exit(code.into())
    }

    fn take(self: &Arc<Self>, message: ToAgent<'_>) {
        match message {
            ToAgent::Ask { number, question } => self.answer(number, question),
            ToAgent::Bytes { child, bytes } => {
                let socket = self.children.lock().get(&child).map(|child| Arc::clone(&child.socket));
                // A child that has ended says so by itself.
                let _ = socket.map(|socket| (&*socket).write_all(&bytes));
            }
            ToAgent::Close { child } => {
                if let Some(child) = self.children.lock().get(&child) {
                    let _ = child.socket.shutdown(std::net::Shutdown::Write);
                }
            }
            ToAgent::Signal { child, signal } => {
                if let Some(child) = self.children.lock().get_mut(&child) {
                    child.signal(signal);
                }
            }
        }
    }

    /// Answers a question, on a thread of its own if that takes long.
    fn answer(self: &Arc<Self>, number: u32, question: Question) {
        let takes_long = matches!(
            question,
            Question::Disk { .. }
                | Question::OwnName
                | Question::Try { .. }
                | Question::Examine { .. }
                | Question::Held { .. }
                | Question::Rings { .. }
                | Question::Watched
                | Question::CoreUse
                | Question::Release
        );
        if takes_long {
            let agent = Arc::clone(self);
            thread::spawn(move || agent.tell(number, agent.find_out(question)));
        } else {
            self.tell(number, self.find_out(question));
        }
    }

    fn tell(&self, number: u32, answer: io::Result<Vec<u8>>) {
        let answer = answer.map_err(|error| error.to_string());
        // If the conductor is gone, this process is about to end.
        let _ = self.outlet.send(&FromAgent::Answer { number, answer });
    }

    fn find_out(self: &Arc<Self>, question: Question) -> io::Result<Vec<u8>> {
        let root = Root::default();
        match question {
            Question::Time => encode(&now()),
            Question::OwnName => encode(&address::look_up(&rustix::system::uname().nodename().to_string_lossy())),
            Question::Start { child, subcommand } => encode(&self.start(child, &subcommand)?),
            Question::Held { of, child } => {
                let held = self.point.lock().held.remove(&of).unwrap_or_default();
                held.release(|bytes| self.pass_on(child, bytes))?;
                encode(&self.outlet.send(&FromAgent::Ended { child, status: 0, peak_rss_bytes: 0 })?)
            }
            Question::Rings { connections } => encode(&uring::probe_rings(&connections)?),
            Question::Datagram { to } => encode(&to.into_iter().filter_map(|to| datagram_bytes(to).ok()).min()),
            Question::Reserve { wanted, datagrams } => {
                let port = ports::reserve(wanted, datagrams)?;
                let address = port.address;
                self.point.lock().ports.push(port);
                encode(&address)
            }
            Question::Logs { within } => encode(&self.point.lock().logs.insert(Logs::create(&within)?).path()),
            Question::Release => {
                *self.point.lock() = PointState::default();
                encode(&())
            }
            Question::Disk { within, direct, logs } => {
                encode(&Disk::probe(Logs::create(&within)?.path(), direct, logs)?)
            }
            Question::Observe(window) => {
                match &mut self.point.lock().observer {
                    Some(observer) => observer.shorten(window),
                    none => *none = Some(Observer::start(window)?),
                }
                encode(&())
            }
            Question::CoreUse => {
                let observer = self.point.lock().observer.take();
                encode(&observer.map(Observer::finish).unwrap_or_default())
            }
            Question::Echo { at, datagrams } => {
                let echo = Echo::listen(at, datagrams)?;
                let address = echo.address();
                self.point.lock().echoes.push(echo);
                encode(&address)
            }
            Question::Try { to, datagrams, throughput } => encode(&echo::measure(to, datagrams, throughput)?),
            Question::Examine { logs, quick } => {
                let logs = host::at_home(&logs);
                let mut findings = examine(&root, &logs);
                if !quick {
                    findings.extend(try_out(&root, &logs));
                }
                encode(&findings)
            }
            Question::Watched => {
                let mut counts = self.counts.lock();
                let before = mem::replace(&mut *counts, Counts::read(&root));
                encode(&Deltas::between(&before, &counts).findings())
            }
        }
    }

    /// Starts a node's process, and a thread that relays its messages. Returns the process id.
    fn start(self: &Arc<Self>, number: u32, subcommand: &str) -> io::Result<u32> {
        if self.leaves.load(Ordering::Relaxed) {
            return Err(io::Error::other("the agent is ending"));
        }
        let failed = |why| io::Error::other(format!("cannot start a process: {why}"));
        let (process, socket) = child::start(subcommand).map_err(failed)?;
        let id = process.id();
        let process = Arc::new(Mutex::new(process));
        let running =
            Running { process: Arc::clone(&process), socket: Arc::new(socket.try_clone()?), peak_rss_bytes: 0 };
        self.children.lock().insert(number, running);
        let (agent, held) = (Arc::clone(self), Arc::clone(self.point.lock().held.entry(number).or_default()));
        spawn_named("relay", move || agent.relay(number, &socket, &held, &process))?;
        Ok(id)
    }

    fn pass_on(&self, child: u32, bytes: &[u8]) -> io::Result<()> {
        self.outlet.send(&FromAgent::Bytes { child, bytes: bytes.into() })
    }

    /// Passes on a child's messages until its end.
    fn relay(&self, child: u32, socket: &UnixStream, held: &Held, process: &Mutex<Child>) {
        relay(socket, held, |bytes| self.pass_on(child, bytes));
        let status = loop {
            match process.lock().try_wait() {
                Ok(None) => {}
                Ok(Some(status)) => break status.into_raw(),
                Err(_) => break 0,
            }
            thread::sleep(ENDS);
        };
        let ended = self.children.lock().remove(&child);
        let peak_rss_bytes = ended.map_or(0, |child| child.peak_rss_bytes);
        let _ = self.outlet.send(&FromAgent::Ended { child, status, peak_rss_bytes });
    }
}

impl Running {
    /// Sends a signal. The process has not been waited for, so its id is still its own.
    fn signal(&mut self, signal: i32) {
        let process = self.process.lock();
        if signal == Signal::KILL.as_raw() {
            self.peak_rss_bytes = self.peak_rss_bytes.max(host::peak_rss_bytes_of(process.id()));
        }
        if let Some(signal) = Signal::from_named_raw(signal) {
            let _ = kill_process(Pid::from_child(&process), signal);
        }
    }
}

fn encode(answer: &impl Serialize) -> io::Result<Vec<u8>> {
    postcard::to_allocvec(answer).map_err(io::Error::other)
}
