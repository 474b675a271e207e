//! The conductor's end of the connection to an agent.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, ExitStatus};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use quorumbench_config::threading::spawn_named;
use quorumbench_protocols::Nanos;
use rustix::process::Signal;
use serde::de::DeserializeOwned;

use super::clock::{Offset, Reading, now};
use super::echo::repeat;
use super::message::{FromAgent, Hello, Question, ToAgent};
use super::obstacle::stream_remedy;
use super::reach::{self, NewAgent};
use crate::process::channel::{Inlet, Outlet};

/// Connection to the agent on a host. Dropping it ends the agent, and with it everything that the agent started.
#[derive(Debug)]
pub(super) struct Connection {
    name: String,
    outlet: Outlet,
    shared: Arc<Shared>,
    /// The command that reaches the host, such as `ssh`.
    process: Mutex<Child>,
    pub(super) hello: Hello,
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Number of the last question or child.
    last: u32,
    /// Answers that nobody has taken yet, each with the time of its arrival.
    answers: BTreeMap<u32, (Result<Vec<u8>, String>, Nanos)>,
    children: BTreeMap<u32, RelayedChild>,
    /// Reason why the connection ended: its kind, and in words.
    lost: Option<(io::ErrorKind, String)>,
}

#[derive(Debug)]
struct RelayedChild {
    /// End of a pair of sockets. Whoever has the other end talks to the child.
    socket: Arc<UnixStream>,
    /// Exit status, and peak memory in bytes.
    ended: Option<(ExitStatus, u64)>,
}

/// Longest silence of an agent, which answers a question every [`BEAT`], and of a conductor.
pub(super) const SILENCE: Duration = Duration::from_secs(10);
const BEAT: Duration = Duration::from_secs(2);
/// Number of questions whose answers only show that the agent is there.
const HEARTBEAT: u32 = 0;

impl Connection {
    pub(super) fn new(name: String, agent: NewAgent) -> io::Result<Arc<Self>> {
        let NewAgent { process, stream, inlet, hello } = agent;
        let shared = Arc::<Shared>::default();
        let outlet = Outlet::new(stream);
        let (listening, beating, to_agent) = (Arc::clone(&shared), Arc::clone(&shared), outlet.clone());
        spawn_named(format!("reader for {name}"), move || listening.listen(inlet))?;
        spawn_named("heartbeat", move || beating.beat(&to_agent))?;
        Ok(Arc::new(Self { name, outlet, shared, process: Mutex::new(process), hello }))
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Asks the agent, and waits for its answer. An error begins with the host's name.
    pub(super) fn ask<T: DeserializeOwned>(&self, question: Question) -> io::Result<T> {
        self.ask_unnamed(question).map_err(|why| self.error(why))
    }

    /// Asks the agent, for a caller that names the host itself.
    pub(super) fn ask_unnamed<T: DeserializeOwned>(&self, question: Question) -> io::Result<T> {
        self.ask_and_time(question).map(|(answer, _)| answer)
    }

    fn ask_and_time<T: DeserializeOwned>(&self, question: Question) -> io::Result<(T, Nanos)> {
        self.answer(self.ask_ahead(question))
    }

    /// Asks the agent without waiting. Returns the number for [`answer`](Self::answer).
    pub(super) fn ask_ahead(&self, question: Question) -> u32 {
        let number = self.shared.next();
        let _ = self.outlet.send(&ToAgent::Ask { number, question });
        number
    }

    pub(super) fn has_answered(&self, number: u32) -> bool {
        self.shared.lock().answers.contains_key(&number)
    }

    /// Waits for the answer to a question, and returns it with the time of its arrival.
    pub(super) fn answer<T: DeserializeOwned>(&self, number: u32) -> io::Result<(T, Nanos)> {
        let (answer, at) = self.wait_for(|state| state.answers.remove(&number))?;
        let answer = answer.map_err(io::Error::other)?;
        Ok((postcard::from_bytes(&answer).map_err(io::Error::other)?, at))
    }

    /// Waits until `find` finds something, or the connection is lost.
    fn wait_for<T>(&self, find: impl Fn(&mut State) -> Option<T>) -> io::Result<T> {
        let mut state = self.shared.lock();
        loop {
            match (find(&mut state), &state.lost) {
                (Some(found), _) => return Ok(found),
                (None, Some((_, why))) => return Err(io::Error::other(why.clone())),
                (None, None) => self.shared.changed.wait(&mut state),
            }
        }
    }

    /// Closes the agent's standard input, which ends it, and waits for the command that reached it.
    pub(super) fn end(&self) {
        self.outlet.end();
        let mut process = self.process.lock();
        let mut waited = Duration::ZERO;
        while matches!(process.try_wait(), Ok(None)) {
            if waited >= SILENCE || self.check().is_err() && !self.agent_died() {
                return reach::end(&mut process);
            }
            thread::sleep(GONE);
            waited += GONE;
        }
    }

    fn error(&self, why: impl Display) -> io::Error {
        io::Error::other(format!("{}: {why}", self.name))
    }

    /// Returns an error if the connection is lost.
    pub(super) fn check(&self) -> io::Result<()> {
        self.shared.lock().lost.as_ref().map_or(Ok(()), |(_, why)| Err(self.error(why)))
    }

    /// Returns whether the agent ended by itself, on a host that can still be reached.
    pub(super) fn agent_died(&self) -> bool {
        matches!(self.shared.lock().lost, Some((io::ErrorKind::UnexpectedEof, _)))
    }

    /// Estimates the offset of the host's clock.
    pub(super) fn offset(&self) -> io::Result<Offset> {
        let readings = repeat(|| {
            let sent = now();
            self.ask_and_time(Question::Time).map(|(theirs, received)| Reading { sent, theirs, received })
        });
        Ok(Offset::estimate(readings.map_err(|why| self.error(why))?).expect("the clock was read at least once"))
    }

    /// Starts a process for a node on the host, without waiting for the agent. Returns it with a socket that behaves as the
    /// node's own, and closes if the process cannot start.
    pub(super) fn start(self: &Arc<Self>, subcommand: &str) -> io::Result<(RemoteChild, UnixStream)> {
        let (child, ours, relayed) = self.open(|child| Question::Start { child, subcommand: subcommand.into() })?;
        let outlet = self.outlet.clone();
        spawn_named("relay", move || relay(child, relayed, &outlet))?;
        Ok((RemoteChild { connection: Arc::clone(self), child, started: None }, ours))
    }

    /// Asks a question about a new child, under that child's number. Returns the number, the socket at which the child's bytes
    /// arrive, and its other end.
    fn open(&self, question: impl FnOnce(u32) -> Question) -> io::Result<(u32, UnixStream, UnixStream)> {
        let (ours, relayed) = UnixStream::pair()?;
        let child = self.shared.next();
        let mut state = self.shared.lock();
        if let Some((_, why)) = &state.lost {
            return Err(io::Error::other(why.clone()));
        }
        state.children.insert(child, RelayedChild { socket: Arc::new(relayed.try_clone()?), ended: None });
        drop(state);
        let _ = self.outlet.send(&ToAgent::Ask { number: child, question: question(child) });
        Ok((child, ours, relayed))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.end();
    }
}

/// Time between two checks whether an agent has ended.
const GONE: Duration = Duration::from_millis(2);

/// Sends what arrives at `socket` to a child of the agent.
fn relay(child: u32, mut socket: UnixStream, outlet: &Outlet) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(count @ 1..) = socket.read(&mut buffer) {
        if outlet.send(&ToAgent::Bytes { child, bytes: buffer[..count].into() }).is_err() {
            return;
        }
    }
    let _ = outlet.send(&ToAgent::Close { child });
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn next(&self) -> u32 {
        let mut state = self.lock();
        state.last += 1;
        state.last
    }

    /// Asks a question now and then, so that neither end takes the other for gone.
    fn beat(&self, outlet: &Outlet) {
        while self.changed.wait_while_for(&mut self.lock(), |state| state.lost.is_none(), BEAT).timed_out() {
            let _ = outlet.send(&ToAgent::Ask { number: HEARTBEAT, question: Question::Time });
        }
    }

    /// Receives all messages of the agent.
    fn listen(&self, mut inlet: Inlet) {
        const CLOSED: &str = "the connection was closed";
        let why = loop {
            match inlet.receive() {
                Ok(Some(message)) => self.take(message),
                Ok(None) => break (io::ErrorKind::UnexpectedEof, CLOSED.to_owned()),
                // The kernel resets the connection of an agent that dies with a message unread.
                Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {
                    break (error.kind(), CLOSED.to_owned());
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    break (io::ErrorKind::TimedOut, format!("no response for {} s", SILENCE.as_secs()));
                }
                Err(error) => break (error.kind(), format!("the connection broke: {error}{}", stream_remedy(&error))),
            }
        };
        let mut state = self.lock();
        // A node whose host is gone is gone too.
        state.children.values().for_each(|child| drop(child.socket.shutdown(Shutdown::Both)));
        state.lost = Some(why);
        drop(state);
        self.changed.notify_all();
    }

    fn take(&self, message: FromAgent<'_>) {
        let arrived = now();
        match message {
            FromAgent::Hello(_) | FromAgent::Answer { number: HEARTBEAT, .. } => {}
            FromAgent::Answer { number, answer } => {
                if let Some(child) = self.lock().children.get(&number).filter(|_| answer.is_err()) {
                    let _ = child.socket.shutdown(Shutdown::Both);
                }
                self.lock().answers.insert(number, (answer, arrived));
                self.changed.notify_all();
            }
            FromAgent::Bytes { child, bytes } => {
                let socket = self.lock().children.get(&child).map(|child| Arc::clone(&child.socket));
                // The peer may have closed its end already.
                let _ = socket.map(|socket| (&*socket).write_all(&bytes));
            }
            FromAgent::Ended { child, status, peak_rss_bytes } => {
                if let Some(child) = self.lock().children.get_mut(&child) {
                    child.ended = Some((ExitStatus::from_raw(status), peak_rss_bytes));
                    let _ = child.socket.shutdown(Shutdown::Both);
                }
                self.changed.notify_all();
            }
        }
    }
}

/// A node's process on another host. Its errors leave out the host, which the node's name has.
#[derive(Debug)]
pub struct RemoteChild {
    connection: Arc<Connection>,
    child: u32,
    /// The process id on its host, or the reason why it did not start; `None` until the agent's answer is taken.
    started: Option<Result<u32, String>>,
}

impl RemoteChild {
    /// Returns the process id on its host, once the process has been waited for.
    pub fn id(&self) -> u32 {
        self.started.clone().and_then(Result::ok).unwrap_or_default()
    }

    /// Returns the means to get the messages that the agent holds back.
    pub fn held(&self) -> HeldMessages {
        HeldMessages { connection: Arc::clone(&self.connection), of: self.child }
    }

    /// Sends a signal, unless the process has ended.
    pub fn signal(&self, signal: Signal) {
        let _ = self.connection.outlet.send(&ToAgent::Signal { child: self.child, signal: signal.as_raw() });
    }

    pub fn has_ended(&self) -> bool {
        self.connection.shared.lock().children.get(&self.child).is_none_or(|child| child.ended.is_some())
    }

    /// Waits for the end of the process. Returns its exit status and its peak memory in bytes.
    pub fn wait(&mut self) -> io::Result<(ExitStatus, u64)> {
        let answer = || self.connection.answer(self.child).map(|(id, _)| id).map_err(|why| why.to_string());
        self.started.get_or_insert_with(answer).clone().map_err(io::Error::other)?;
        self.connection.wait_for(|state| state.children.get(&self.child)?.ended)
    }
}

impl Drop for RemoteChild {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        self.connection.shared.lock().children.remove(&self.child);
    }
}

/// The messages of a node's process that its agent holds until the point is over.
#[derive(Debug)]
pub struct HeldMessages {
    connection: Arc<Connection>,
    of: u32,
}

impl HeldMessages {
    /// Fetches the messages from the agent. `read` must read them to their end.
    pub fn fetch(self, read: impl FnOnce(Inlet)) -> io::Result<()> {
        let (child, socket, _) = self.connection.open(|child| Question::Held { of: self.of, child })?;
        read(Inlet::new(socket));
        let answer = self.connection.answer(child);
        self.connection.shared.lock().children.remove(&child);
        answer.map(|((), _)| ()).map_err(|why| self.connection.error(why))
    }
}
