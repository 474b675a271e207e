//! The trial of a described system: before it is measured, a cluster of its own shows whether it stores, replicates and reads as a
//! replicated store must.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorumbench_protocols::Settings;
use rustix::process::Signal;

use super::upkeep::Upkeep;
use super::{SystemCluster, look};
use crate::cluster::real::head_start;
use crate::cluster::reports::control::Control;
use crate::cluster::reports::system::TrialFindings;
use crate::families::systems::adapter::connection::{MemberConnection, wait};
use crate::families::systems::adapter::{SessionBuffers, SystemReply, SystemRequest, SystemSession};
use crate::families::systems::described::description::{Description, Wire};
use crate::families::systems::described::encoding::sample_value;
use crate::families::systems::described::quoting::quote_message;
use crate::packets::Network;
use crate::process::error::DriveError;
use crate::spec::{Durability, Point, ProtocolName};
use crate::text::console::note;
use crate::text::json_text;

/// The outcome of each trial so far, with the settings that can change it.
static TRIALS: Mutex<Vec<(TrialKey, Result<TrialFindings, String>)>> = Mutex::new(Vec::new());

type Replies = [(u64, SystemReply)];
type TrialKey = (ProtocolName, usize, Durability, Settings);

/// Runs the trial of each described system at the first of its points, so that a mistake shows before anything is measured.
/// Other settings of the system get their trials when they are measured.
///
/// # Errors
/// A cluster did not form, or did not return what it had stored.
pub fn try_described(points: &[Point], interrupted: &AtomicBool) -> Result<(), DriveError> {
    let mut tried = Vec::new();
    for point in points {
        if !tried.contains(&point.cluster.protocol) {
            tried.push(point.cluster.protocol);
            findings(point, &mut || !interrupted.load(Ordering::Relaxed))?;
        }
    }
    Ok(())
}

/// Returns the time that a cluster of the point's system took to form in a trial; zero without one.
pub fn start_time(point: &Point) -> Duration {
    let trials = TRIALS.lock();
    let mut of_system = trials.iter().filter(|((protocol, ..), _)| *protocol == point.cluster.protocol);
    of_system.find_map(|(_, outcome)| Some(outcome.as_ref().ok()?.start_time)).unwrap_or_default()
}

/// Returns what the trial of a point has found, and runs it if none has. Only described systems have one.
pub(super) fn findings(point: &Point, goes_on: &mut dyn FnMut() -> bool) -> Result<TrialFindings, DriveError> {
    let Some(description) = point.description() else { return Ok(TrialFindings::default()) };
    let key = (point.cluster.protocol, point.servers(), point.storage.durability, point.settings.clone());
    let known = TRIALS.lock().iter().find(|(other, _)| *other == key).map(|(_, outcome)| outcome.clone());
    let outcome = if let Some(outcome) = known {
        outcome
    } else {
        let outcome = run(point, description, goes_on).map_err(|error| error.to_string());
        if !goes_on() {
            return Err(DriveError::Interrupted);
        }
        if outcome.as_ref().is_ok_and(|findings| findings.is_unreplicated) {
            // A curve takes minutes, and a search does not show the warnings of the candidates that it drops.
            note(&format!(
                "note: {} acknowledges writes before it replicates them, so it is not ranked",
                with_settings(point, description)
            ));
        }
        TRIALS.lock().push((key, outcome.clone()));
        outcome
    };
    outcome.map_err(|why| DriveError::at(point.cluster.protocol.name())(io::Error::other(why)))
}

/// Names a system with the values of its description's settings.
fn with_settings(point: &Point, description: &Description) -> String {
    let axes = point.axes();
    let setting = |(name, _): &(String, String)| {
        Some(format!(" {name}={}", json_text(axes.get(&format!("{}_{name}", description.name))?)))
    };
    let settings: String = description.settings.iter().filter_map(setting).collect();
    if settings.is_empty() { description.name.clone() } else { format!("{} with{settings}", description.name) }
}

fn run(point: &Point, description: &Description, goes_on: &mut dyn FnMut() -> bool) -> io::Result<TrialFindings> {
    let began = Instant::now();
    // Emulated links would delay a reply as much as a missing quorum does.
    let mut cluster = SystemCluster::new(point, &Control::new(head_start::clock(point)), Network::default())?;
    cluster.form(goes_on)?;
    let findings = TrialFindings { start_time: began.elapsed(), ..TrialFindings::default() };
    let mut trial = Trial { cluster, goes_on, findings };
    let [stored, other, absent] = [0, 1, 2].map(|key| trial.cluster.service.layout.path(key));
    trial.create_keys([&stored, &other])?;
    trial.write_and_read(&stored, &absent)?;
    if point.servers() > 1 {
        trial.pause_followers(&stored, &other, matches!(description.wire, Wire::Lines))?;
    }
    Ok(trial.findings)
}

struct Trial<'a> {
    cluster: SystemCluster,
    goes_on: &'a mut dyn FnMut() -> bool,
    findings: TrialFindings,
}

impl Trial<'_> {
    /// Creates keys in a system that needs that before a write.
    fn create_keys(&mut self, keys: [&str; 2]) -> io::Result<()> {
        let SystemCluster { service, network, members, .. } = &mut self.cluster;
        if !service.info.needs_keys {
            return Ok(());
        }
        let look = &mut || look(members, self.goes_on);
        let mut upkeep = Upkeep::new(service, network, look);
        upkeep.create_root()?;
        let parents = service.layout.parents();
        let paths = parents.iter().map(String::as_str).chain(keys);
        upkeep.ask(&paths.map(SystemRequest::Create).collect::<Vec<_>>()).map(drop)
    }

    fn write_and_read(&mut self, key: &str, absent_key: &str) -> io::Result<()> {
        let value = sample_value(VERSION);
        let (_, written) = self.ask(SystemRequest::Put(key, &value))?;
        let began = Instant::now();
        loop {
            let (reply, read) = self.ask(SystemRequest::Get(key))?;
            match reply {
                SystemReply::Value(Some(found)) if found == value => break,
                // A server that answers too early has yet to apply the write. Pausing its followers shows that.
                SystemReply::Value(None) if began.elapsed() < APPLY_PATIENCE => thread::sleep(RETRY_PAUSE),
                _ => return Err(self.misread("did not read back the value that it wrote", &[written, read])),
            }
        }
        match self.ask(SystemRequest::Get(absent_key))? {
            (SystemReply::Value(None), _) => Ok(()),
            (_, read) => Err(self.misread("read a value of a key that it never wrote", &[read])),
        }
    }

    fn misread(&self, problem: &str, exchanges: &[String]) -> io::Error {
        let has_http = self.cluster.service.info.description.is_some_and(|description| description.http().is_some());
        let remedy =
            if has_http { "; check `put` and `get`, and set `found` if the body is more than the value" } else { "" };
        io::Error::other(format!("the trial {problem}{remedy}\n  {}", exchanges.join("\n  ")))
    }

    /// Sends a request to the leader until it succeeds. Returns the reply, and a quote of the request and the response.
    fn ask(&mut self, request: SystemRequest<'_>) -> io::Result<(SystemReply, String)> {
        let began = Instant::now();
        loop {
            let transcript = Rc::new(RefCell::new(Transcript::default()));
            let asked = self.connect(self.leader(), &transcript).and_then(|mut connection| {
                let mut replies =
                    connection.ask(&[request], &mut || began.elapsed() > PATIENCE || !(self.goes_on)())?;
                Ok((replies.remove(0).split().0, connection.is_ready()))
            });
            look(&mut self.cluster.members, self.goes_on)?;
            let quoted = transcript.borrow().quote();
            let why = match asked {
                Ok((SystemReply::Failed(why), _)) => {
                    return Err(io::Error::other(format!("the trial failed: {why}\n  {quoted}")));
                }
                Ok((SystemReply::Refused(why) | SystemReply::Unknown(why), _)) => why,
                Ok((reply, stays_open)) => {
                    // Some servers close the connection only after an error, such as the 404 of a read.
                    self.findings.closes_connections |= !stays_open && reply == SystemReply::Done;
                    return Ok((reply, quoted));
                }
                Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                    return Err(io::Error::other(format!("the trial failed: {error}\n  {quoted}")));
                }
                Err(error) if error.kind() == ErrorKind::TimedOut => {
                    format!("{error}; a member must serve several connections at once, and flush each response")
                }
                Err(error) => error.to_string(),
            };
            if began.elapsed() > PATIENCE {
                let seconds = PATIENCE.as_secs();
                return Err(io::Error::other(format!(
                    "the trial's request still fails after {seconds} s: {why}\n  {quoted}"
                )));
            }
            self.cluster.service.hurry();
            thread::sleep(RETRY_PAUSE);
        }
    }

    /// Pauses all followers, and notes what the leader still answers. They stay paused, since the cluster is discarded.
    fn pause_followers(&mut self, stored_key: &str, other_key: &str, is_pipelined: bool) -> io::Result<()> {
        let leader = self.leader();
        let mut connections = [self.ready(leader)?, self.ready(leader)?, self.ready(leader)?];
        if let Some(members) = &self.cluster.members {
            let followers = (0..self.cluster.faults.len()).filter(|&id| id != leader);
            followers.clone().for_each(|id| members.signal(id, Signal::STOP));
            let began = Instant::now();
            while followers.clone().any(|id| members.has_running_thread(id)) && began.elapsed() < APPLY_PATIENCE {
                thread::sleep(STEP);
            }
        }
        // The followers' last messages must not count as a quorum for the read.
        thread::sleep(SETTLING_TIME);
        let mut replies = Vec::new();
        connections[0].request(READ, SystemRequest::Get(stored_key));
        // A server with one thread would hold the read behind the write.
        listen(&mut connections, &mut replies, &|replies| !replies.is_empty(), SETTLING_TIME)?;
        connections[1].request(WRITE, SystemRequest::Put(other_key, &sample_value(VERSION)));
        if is_pipelined {
            connections[1].request(STATUS_BEHIND_WRITE, SystemRequest::Status);
            connections[2].request(STATUS_ALONE, SystemRequest::Status);
            // On a busy machine, the window begins only once the leader has had the time to respond.
            listen(
                &mut connections,
                &mut replies,
                &|replies| reply_to(replies, STATUS_ALONE).is_some(),
                APPLY_PATIENCE,
            )?;
        }
        listen(&mut connections, &mut replies, &|_| false, WINDOW)?;
        self.findings.is_unreplicated = reply_to(&replies, WRITE) == Some(&SystemReply::Done);
        self.findings.has_local_reads = matches!(reply_to(&replies, READ), Some(SystemReply::Value(_)));
        // A status that needs a quorum is late on any connection.
        self.findings.is_serial = reply_to(&replies, STATUS_ALONE).is_some()
            && [WRITE, STATUS_BEHIND_WRITE].iter().all(|&id| reply_to(&replies, id).is_none());
        Ok(())
    }

    fn leader(&self) -> usize {
        self.cluster.service.entry().0.unwrap_or(self.cluster.service.settings.first_leader)
    }

    fn connect(&self, member: usize, transcript: &Rc<RefCell<Transcript>>) -> io::Result<MemberConnection> {
        let service = &self.cluster.service;
        let session = service.info.adapter.session(&service.settings_for(member));
        let recorder = Recorder { session, transcript: Rc::clone(transcript), unread_bytes: 0 };
        MemberConnection::open(&service.addresses[member], Box::new(recorder))
    }

    fn ready(&self, member: usize) -> io::Result<MemberConnection> {
        let mut connection = self.connect(member, &Rc::default())?;
        let began = Instant::now();
        connection.wait_until(&|connection| connection.is_ready(), &mut || began.elapsed() > PATIENCE)?;
        Ok(connection)
    }
}

/// Collects replies until it `is_done`, and at most for `limit`. It counts its waits instead of reading a clock, so that a stall
/// of the machine does not use up the time.
fn listen(
    connections: &mut [MemberConnection],
    replies: &mut Vec<(u64, SystemReply)>,
    is_done: &dyn Fn(&Replies) -> bool,
    limit: Duration,
) -> io::Result<()> {
    for _ in 0..limit.div_duration_f64(STEP) as usize {
        for connection in &mut *connections {
            let turned = connection.turn(true);
            replies.extend(connection.replies().drain(..).map(|(id, reply)| (id, reply.split().0)));
            // A leader without a quorum may close its connections.
            if let Err(error) = turned
                && error.kind() == ErrorKind::PermissionDenied
            {
                return Err(error);
            }
        }
        if is_done(replies) {
            break;
        }
        wait(&mut [], STEP)?;
    }
    Ok(())
}

fn reply_to(replies: &Replies, id: u64) -> Option<&SystemReply> {
    replies.iter().find(|(each, _)| *each == id).map(|(_, reply)| reply)
}

/// The beginning of a request, and of all input after it.
#[derive(Default)]
struct Transcript {
    request: Vec<u8>,
    response: Vec<u8>,
}

impl Transcript {
    fn quote(&self) -> String {
        let response = if self.response.is_empty() { "nothing".into() } else { quote_message(&self.response) };
        if self.request.is_empty() {
            return "no request was sent".into();
        }
        format!("{} got {response}", quote_message(&self.request))
    }
}

/// A session that keeps a transcript of another.
struct Recorder {
    session: Box<dyn SystemSession>,
    transcript: Rc<RefCell<Transcript>>,
    /// The input that the session left after the last exchange, which is in the transcript already.
    unread_bytes: usize,
}

impl SystemSession for Recorder {
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers) {
        let start = buffers.output.len();
        self.session.request(id, request, buffers);
        *self.transcript.borrow_mut() = Transcript { request: buffers.output[start..].to_vec(), response: Vec::new() };
    }

    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()> {
        let response = &mut self.transcript.borrow_mut().response;
        let room = MAX_TRANSCRIPT_BYTES.saturating_sub(response.len());
        response.extend(buffers.input[self.unread_bytes..].iter().take(room));
        let exchanged = self.session.exchange(buffers);
        self.unread_bytes = buffers.input.len();
        exchanged
    }

    fn is_ready(&self) -> bool {
        self.session.is_ready()
    }
}

/// The ids of the requests while the followers are paused.
const READ: u64 = 0;
const WRITE: u64 = 1;
const STATUS_BEHIND_WRITE: u64 = 2;
const STATUS_ALONE: u64 = 3;
/// The version of the trial's value, whose text is `0123456789abcdef`.
const VERSION: u64 = 0xefcd_ab89_6745_2301;
const WINDOW: Duration = Duration::from_millis(300);
const SETTLING_TIME: Duration = Duration::from_millis(50);
const STEP: Duration = Duration::from_millis(5);
const PATIENCE: Duration = Duration::from_secs(20);
const APPLY_PATIENCE: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const MAX_TRANSCRIPT_BYTES: usize = 8 << 10;
