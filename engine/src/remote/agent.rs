//! The agent: the process `quorumbench host`, which starts and ends the nodes of its host, and relays their messages.
//!
//! The end of its connection ends it, whatever the cause, and with it every process, port and file of the run.

use std::collections::BTreeMap;
use std::env;
use std::io::{self, IsTerminal as _, Read as _, Write as _};
use std::mem;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{self, Child};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use quorumbench_transports::Clock;
use rustix::process::{Pid, Signal, kill_process};

use super::connection::SILENCE;
use super::echo::{self, Echo};
use super::logs::Logs;
use super::message::{Answer, FromAgent, Hello, Question, ToAgent};
use crate::host::disk::Disk;
use crate::host::doctor::{Watch, examine, try_out};
use crate::host::{self, CoreTimes, CoreUse, Root};
use crate::measure::Window;
use crate::process::channel::{Inlet, Outlet};
use crate::process::child::{self, ChildError};
use crate::process::ports::{self, ReservedPort};
use crate::spec::Placement;
use crate::text::console::{STOPS, exit};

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
    thread::Builder::new().name("watch".into()).spawn(move || watching.watch())?;
    // This thread starts all children: the kernel kills them when it ends.
    while let Ok(Some(message)) = inlet.receive() {
        agent.heard.store(now_ns(), Ordering::Relaxed);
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
        machine: root.word("/proc/sys/kernel/random/boot_id").unwrap_or_default(),
        cores: host::core_ids(),
        addresses,
        reached_at,
        description: host::describe().to_string(),
    }
}

/// Returns the time on this host's monotonic clock.
fn now_ns() -> u64 {
    Clock::since(0).now().0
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
    watch: Mutex<Watch>,
    observed: Mutex<Observed>,
    window_closed: Condvar,
}

/// Use of the cores in a point's window.
#[derive(Debug, Default)]
enum Observed {
    #[default]
    Nothing,
    Pending(Window),
    /// `None` if this host does not tell.
    Over(Option<CoreUse>),
}

/// Ports and logs of one point. Dropping it gives them back and removes them.
#[derive(Debug, Default)]
struct PointState {
    ports: Vec<ReservedPort>,
    echoes: Vec<Echo>,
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

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Agent {
    fn new(outlet: Outlet) -> Self {
        Self {
            outlet,
            heard: AtomicU64::new(now_ns()),
            children: Mutex::default(),
            leaves: AtomicBool::new(false),
            point: Mutex::default(),
            watch: Mutex::new(Watch::of_counters()),
            observed: Mutex::default(),
            window_closed: Condvar::new(),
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
            let silent_ns = now_ns().saturating_sub(self.heard.load(Ordering::Relaxed));
            if asked.load(Ordering::Relaxed) || silent_ns > SILENCE.as_nanos() as u64 {
                self.leave(exit::FAILED);
            }
        }
    }

    /// Ends all children, removes their logs, and ends this process.
    fn leave(&self, code: u8) -> ! {
        self.leaves.store(true, Ordering::Relaxed);
        let children: Vec<_> = lock(&self.children).values().map(|child| Arc::clone(&child.process)).collect();
        for child in children {
            let mut child = lock(&child);
            let _ = child.kill();
            let _ = child.wait();
        }
        *lock(&self.point) = PointState::default();
        process::exit(code.into())
    }

    fn take(self: &Arc<Self>, message: ToAgent<'_>) {
        match message {
            ToAgent::Ask { number, question } => self.answer(number, question),
            ToAgent::Bytes { child, bytes } => {
                let socket = lock(&self.children).get(&child).map(|child| Arc::clone(&child.socket));
                // A child that has ended says so by itself.
                let _ = socket.map(|socket| (&*socket).write_all(&bytes));
            }
            ToAgent::Close { child } => {
                if let Some(child) = lock(&self.children).get(&child) {
                    let _ = child.socket.shutdown(std::net::Shutdown::Write);
                }
            }
            ToAgent::Signal { child, signal } => {
                if let Some(child) = lock(&self.children).get_mut(&child) {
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
                | Question::Try { .. }
                | Question::Examine { .. }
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

    fn tell(&self, number: u32, answer: io::Result<Answer>) {
        let answer = answer.map_err(|error| error.to_string());
        // If the conductor is gone, this process is about to end.
        let _ = self.outlet.send(&FromAgent::Answer { number, answer });
    }

    fn find_out(self: &Arc<Self>, question: Question) -> io::Result<Answer> {
        Ok(match question {
            Question::Time => Answer::Time(now_ns()),
            Question::Start { child } => Answer::Started(self.start(child)?),
            Question::Reserve { wanted, datagrams } => {
                let reserve = |&wanted: &SocketAddr| ports::reserve(wanted, datagrams);
                let ports = wanted.iter().map(reserve).collect::<io::Result<Vec<_>>>()?;
                let addresses = ports.iter().map(|port| port.address).collect();
                lock(&self.point).ports.extend(ports);
                Answer::Addresses(addresses)
            }
            Question::Logs { within } => {
                let logs = Logs::create(&within)?;
                let folder = logs.path().to_owned();
                lock(&self.point).logs = Some(logs);
                Answer::Folder(folder)
            }
            Question::Release => {
                *lock(&self.point) = PointState::default();
                *lock(&self.observed) = Observed::Nothing;
                Answer::Done
            }
            Question::Disk { within, direct, logs } => {
                let folder = Logs::create(&within)?;
                Answer::Disk(Box::new(Disk::probe(folder.path(), direct, logs)?))
            }
            Question::Observe(window) => {
                *lock(&self.observed) = Observed::Pending(window);
                let agent = Arc::clone(self);
                thread::Builder::new().name("cores".into()).spawn(move || agent.observe(window))?;
                Answer::Done
            }
            Question::CoreUse => {
                let pending = |observed: &mut Observed| matches!(observed, Observed::Pending(_));
                let observed = self.window_closed.wait_while(lock(&self.observed), pending);
                Answer::CoreUse(match *observed.unwrap_or_else(PoisonError::into_inner) {
                    Observed::Over(used) => used,
                    _ => None,
                })
            }
            Question::Echo { at, datagrams } => {
                let echo = Echo::listen(at, datagrams)?;
                let address = echo.address();
                lock(&self.point).echoes.push(echo);
                Answer::Addresses(vec![address])
            }
            Question::Try { to, datagrams } => Answer::Link(echo::measure(to, datagrams)?),
            Question::Examine { logs, quick } => {
                let root = Root::default();
                let mut findings = examine(&root, &logs);
                if !quick {
                    findings.extend(try_out(&root, &logs));
                }
                Answer::Findings(serde_json::to_string(&findings)?)
            }
            Question::Watched => {
                let watch = mem::replace(&mut *lock(&self.watch), Watch::of_counters());
                let (found, _) = watch.end(&[], [].iter(), [].into_iter());
                Answer::Findings(found["findings"].to_string())
            }
        })
    }

    /// Reads the use of this host's cores in `window`.
    fn observe(&self, window: Window) {
        let (root, cores) = (Root::default(), host::core_ids());
        let [before, after] = [window.from, window.until].map(|at| {
            thread::sleep(Duration::from_nanos(at.0.saturating_sub(now_ns())));
            CoreTimes::read(&root, &cores)
        });
        let mut observed = lock(&self.observed);
        // The point may have ended before its window did.
        if matches!(*observed, Observed::Pending(pending) if pending == window) {
            *observed = Observed::Over(after.used_since(&before));
            self.window_closed.notify_all();
        }
    }

    /// Starts a node's process, and a thread that relays its messages. Returns the process id.
    fn start(self: &Arc<Self>, number: u32) -> io::Result<u32> {
        if self.leaves.load(Ordering::Relaxed) {
            return Err(io::Error::other("the agent is ending"));
        }
        let (process, socket) = child::start(child::NODE)?;
        let id = process.id();
        let process = Arc::new(Mutex::new(process));
        let running =
            Running { process: Arc::clone(&process), socket: Arc::new(socket.try_clone()?), peak_rss_bytes: 0 };
        lock(&self.children).insert(number, running);
        let agent = Arc::clone(self);
        thread::Builder::new().name("relay".into()).spawn(move || agent.relay(number, socket, &process))?;
        Ok(id)
    }

    /// Passes on a child's messages until its end.
    fn relay(&self, child: u32, mut socket: UnixStream, process: &Mutex<Child>) {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count @ 1..) = socket.read(&mut buffer) {
            if self.outlet.send(&FromAgent::Bytes { child, bytes: buffer[..count].into() }).is_err() {
                return;
            }
        }
        let status = loop {
            match lock(process).try_wait() {
                Ok(None) => {}
                Ok(Some(status)) => break status.into_raw(),
                Err(_) => break 0,
            }
            thread::sleep(ENDS);
        };
        let ended = lock(&self.children).remove(&child);
        let peak_rss_bytes = ended.map_or(0, |child| child.peak_rss_bytes);
        let _ = self.outlet.send(&FromAgent::Ended { child, status, peak_rss_bytes });
    }
}

impl Running {
    /// Sends a signal. The process has not been waited for, so its id is still its own.
    fn signal(&mut self, signal: i32) {
        let process = lock(&self.process);
        if signal == Signal::KILL.as_raw() {
            self.peak_rss_bytes = host::peak_rss_bytes_of(process.id());
        }
        if let Some(signal) = Signal::from_named_raw(signal) {
            let _ = kill_process(Pid::from_child(&process), signal);
        }
    }
}
