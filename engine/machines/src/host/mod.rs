//! Description of the machine that results are measured on.

use std::env;
use std::hash::{BuildHasher as _, RandomState};
use std::hint::spin_loop;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::text::program;
use quorumbench_transports::socket;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use rustix::time::{ClockId, clock_gettime};
use serde_json::{Value as Json, json};

mod addresses;
pub mod cpus;
pub mod disk;
pub mod doctor;
mod dumps;
pub mod fingerprint;
pub mod instructions;
mod interference;
pub mod linked_folder;
mod processor;
mod quota;
mod root;
pub mod scratch;
mod topology;
mod tuning;

pub use addresses::addresses;
pub use cpus::NodeCpus;
pub use interference::CoreTimes;
pub use interference::CoreUse;
pub use interference::Interference;
pub(crate) use interference::core_ticks;
use processor::Processor;
pub use quota::{groups, quota_cores, throttled_us};
pub use root::Root;
pub use root::{chosen, word};
pub(crate) use tuning::DMA_LATENCY;
pub use tuning::Tuning;

/// Replaces `~` at the beginning of a path with the home on this host.
pub fn at_home(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), env::home_dir()) {
        (Ok(below), Some(home)) => home.join(below),
        _ => path.to_owned(),
    }
}

/// Returns 16 random hexadecimal digits, to name a file in a folder that hosts may share: their process ids can be equal.
pub fn random_name() -> String {
    format!("{:016x}", RandomState::new().hash_one(()))
}

/// Describes the host for the manifest: processor, memory, kernel, tuning, and this program's build.
pub fn describe() -> Json {
    let system = rustix::system::uname();
    let root = Root::default();
    let processor = Processor::read(&root);
    let mut host = json!({
        "hostname": system.nodename().to_string_lossy(),
        "kernel": format!("{} {}", system.sysname().to_string_lossy(), system.release().to_string_lossy()),
        "machine": system.machine().to_string_lossy(),
        "cpu": processor.name(),
        "cpu_family": processor.family(),
        "cores": cores(),
        "cpu_quota": quota::described(&root),
        "memory_kib": root.kib("/proc/meminfo", "MemTotal"),
        "virtual_machine": processor.is_virtual(&root),
        "governor": root.text("/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor"),
        "clocksource": root.text("/sys/devices/system/clocksource/clocksource0/current_clocksource"),
        "tcp_congestion_control": root.text("/proc/sys/net/ipv4/tcp_congestion_control"),
        // The default of sockets may differ from the system's: ordinary users may not select every congestion control.
        "tcp_congestion": socket::congestion_of(socket::AUTO).ok(),
        "tuning": Tuning::read(&root),
        "build": {
            "version": env!("CARGO_PKG_VERSION"),
            "commit": commit(),
            "profile": if cfg!(debug_assertions) { "debug" } else { "release" },
            "cargo_profile": env!("BUILD_PROFILE"),
        },
    });
    if let Some((name, version)) = program::guest() {
        host["build"]["program"] = format!("{name} {version}").into();
    }
    host
}

/// Commit that this library was compiled from, with `-dirty` if the tree had changes; empty if unknown.
///
/// Cargo does not recompile the library for later commits that leave it unchanged, so this may be an older commit
/// than [`commit`] returns.
pub const COMMIT: &str = quorumbench_commit::commit_when_compiled!();

static PROGRAM_COMMIT: OnceLock<&str> = OnceLock::new();

/// Sets the commit of the program that uses this library. Only the first call counts.
pub fn set_commit(commit: &'static str) {
    let _ = PROGRAM_COMMIT.set(commit);
}

/// Returns the commit that this program was built from: [`COMMIT`], unless the program has [set](set_commit) another.
pub fn commit() -> &'static str {
    PROGRAM_COMMIT.get().copied().unwrap_or(COMMIT)
}

/// Returns the version with the commit, as `--version` prints it. That of a `Program` comes first.
pub fn version() -> &'static str {
    static VERSION: LazyLock<String> = LazyLock::new(|| {
        let engine = match commit() {
            "" => env!("CARGO_PKG_VERSION").to_owned(),
            commit => format!("{} ({commit})", env!("CARGO_PKG_VERSION")),
        };
        program::guest().map_or(engine.clone(), |(_, version)| format!("{version}, on {} {engine}", program::STOCK))
    });
    &VERSION
}

/// Environment variable with the measured commit, if this program was built from another one.
pub const MEASURED_COMMIT: &str = "QUORUMBENCH_MEASURED_COMMIT";

/// Returns the value of [`MEASURED_COMMIT`], if it is set.
pub fn measured_commit() -> Option<String> {
    std::env::var(MEASURED_COMMIT).ok().filter(|commit| !commit.is_empty())
}

/// Returns the number of cores that this process may use.
pub fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the cores that this process may use: never empty, and not always the first ones.
pub fn core_ids() -> Vec<usize> {
    let allowed = sched_getaffinity(None).unwrap_or_default();
    let cores: Vec<usize> = (0..CpuSet::MAX_CPU).filter(|&core| allowed.is_set(core)).collect();
    if cores.is_empty() { vec![0] } else { cores }
}

/// Returns a set of CPUs for the kernel.
pub fn cpu_set(cpus: &[usize]) -> CpuSet {
    let mut set = CpuSet::new();
    cpus.iter().for_each(|&cpu| set.set(cpu));
    set
}

/// Confines the calling thread to these CPUs. If the kernel refuses, only precision suffers.
pub fn pin_to(cpus: &[usize]) {
    let _ = sched_setaffinity(None, &cpu_set(cpus));
}

/// Raises this process's soft limit of open files as far as its hard limit allows. The usual 1,024 do not suffice for 33 replicas.
pub fn allow_more_open_files() {
    // Linux refuses more than `fs.nr_open`, which is this by default.
    const MAX_FILES: u64 = 1 << 20;
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(MAX_FILES).min(MAX_FILES);
    if limit.current.is_some_and(|current| current < wanted) {
        // If this fails, a run that lacks files says so.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), ..limit });
    }
}

/// Measures the round trip of a cache line between the first two cores that nodes get, in nanoseconds. Takes the best of a few short bursts,
/// because on a busy machine the threads also wait for a core. A host that moves a virtual machine's cores changes it
/// severalfold, and with it every other figure. Zero with a single core, or if no burst completed.
pub fn core_round_trip_ns() -> f64 {
    if cores() < 2 {
        return 0.0;
    }
    let cpus = cpus::choose(2);
    let ball = AtomicU64::new(0);
    let give_up = Instant::now() + PROBE;
    let best = thread::scope(|scope| {
        scope.spawn(|| {
            pin_to(&cpus[1..]);
            (0..ROUNDS * BURSTS).all(|round| pass(&ball, 2 * round + 1, give_up))
        });
        let burst = |burst: u64| {
            let begin = Instant::now();
            ball.store(2 * burst * ROUNDS + 1, Ordering::Release);
            let mut rounds = burst * ROUNDS..(burst + 1) * ROUNDS - 1;
            let played = rounds.all(|round| pass(&ball, 2 * round + 2, give_up))
                && await_ball(&ball, 2 * (burst + 1) * ROUNDS, give_up);
            played.then(|| begin.elapsed().as_nanos() as f64 / ROUNDS as f64)
        };
        // The caller keeps its affinity, so the first player is a thread of its own too.
        let first = &cpus[..1];
        let player = scope.spawn(move || {
            pin_to(first);
            (0..BURSTS).map_while(burst).fold(f64::INFINITY, f64::min)
        });
        player.join().unwrap_or(f64::INFINITY)
    });
    if best.is_finite() { best } else { 0.0 }
}

const ROUNDS: u64 = 500;
const BURSTS: u64 = 4;
/// Time limit of the measurement, however busy the machine is.
const PROBE: Duration = Duration::from_millis(20);

/// Waits until the ball has `value`, then increments it.
fn pass(ball: &AtomicU64, value: u64, give_up: Instant) -> bool {
    let here = await_ball(ball, value, give_up);
    if here {
        ball.store(value + 1, Ordering::Release);
    }
    here
}

fn await_ball(ball: &AtomicU64, value: u64, give_up: Instant) -> bool {
    for look in 1_u64.. {
        if ball.load(Ordering::Acquire) >= value {
            return true;
        }
        spin_loop();
        if look.is_multiple_of(1024) && Instant::now() > give_up {
            return false;
        }
    }
    unreachable!("the loop returns when its time is up")
}

/// Returns the peak resident memory of this process in bytes; zero if the kernel does not tell.
///
/// The value of `getrusage` would be wrong: a new process starts there with its parent's peak.
pub fn peak_rss_bytes() -> u64 {
    Root::default().kib("/proc/self/status", "VmHWM").map_or(0, |kib| kib * 1024)
}

/// Returns the peak resident memory of another running process in bytes.
pub fn peak_rss_bytes_of(process: u32) -> u64 {
    Root::default().kib(&format!("/proc/{process}/status"), "VmHWM").map_or(0, |kib| kib * 1024)
}

/// Returns the CPU time of this process so far, including threads that have ended.
pub fn process_cpu_ns() -> u64 {
    cpu_ns(ClockId::ProcessCPUTime)
}

pub fn thread_cpu_ns() -> u64 {
    cpu_ns(ClockId::ThreadCPUTime)
}

fn cpu_ns(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describes_this_machine() {
        let host = describe();
        assert!(host["cores"].as_u64() >= Some(1));
        assert!(host["kernel"].as_str().is_some_and(|kernel| kernel.starts_with("Linux")));
        assert!((1 << 20..1 << 40).contains(&peak_rss_bytes()));
        assert!((0.0..1e7).contains(&core_round_trip_ns()), "zero on a machine too busy to tell");
    }
}
