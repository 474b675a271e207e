//! The trial of a started system: before it is measured, a cluster of its own shows how long it needs to warm up, and whether faults
//! reach it. It also shows whether the system syncs, and whether a described one stores, replicates and reads as it must.
//!
//! Each cluster size, durability, read mode and value of the system's settings has its own trial, and so has each build
//! of a gate. These are its steps, of which only a described system has the first two:
//!
//! 1. Write a key, read it back, and read an absent key.
//! 2. Pause enough followers for 300 ms that the leader has no majority, and send it a read and many writes.
//! 3. If the durability is `fsync`, or a disk is to be slow, hold the syncs of all members for 300 ms, and send many writes.
//! 4. Warm the cluster up.
//! 5. Kill a member, and check that its port closes.

use std::cell::RefCell;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::spec::{Point, ReadsMode, Run};
use quorumbench_config::text::console::note;
use quorumbench_config::text::json_text;
use quorumbench_harness::cluster::real::endpoint::fresh_run;
use quorumbench_harness::cluster::real::head_start;
use quorumbench_harness::cluster::reports::control::Control;
use quorumbench_harness::cluster::reports::system::TrialFindings;
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::error::DriveError;
use quorumbench_machines::process::syncs::{BlindSpot, SyncFilter};

use super::service::SCRATCH_KEYS;
use super::warm_up::Goal;
use super::{Origin, SystemCluster};
use crate::adapter::connection::MemberConnection;
use crate::adapter::{SystemReply, SystemRequest};
use crate::described::description::Description;
use crate::described::encoding::sample_value;
use crate::described::quoting::quote;

mod cache;
mod durability;
mod endpoints;
mod replication;
mod transcript;

use transcript::{Recorder, Transcript};

/// Runs the trial of a point, unless it needs none or has had one. `goes_on` is called every few milliseconds.
///
/// # Errors
/// A cluster did not form, did not return what it had stored, or takes no faults.
pub fn run_trial(point: &Point, run: Run, goes_on: &mut dyn FnMut() -> bool) -> Result<(), DriveError> {
    findings(point, run, goes_on).map(drop)
}

/// Returns whether a point has a trial that has not run yet.
fn needs_trial(point: &Point) -> bool {
    point.cluster.protocol.is_system() && !point.is_attached() && cache::get(point).is_none()
}

/// Returns the time that a cluster of the point takes to form and to warm up; zero before its trial.
pub fn start_time(point: &Point) -> Duration {
    let findings = known(point);
    findings.start_time + findings.warm_up.reached_after
}

/// Returns the time that clients wait for the last responses of a slow system.
pub(crate) fn settling_time(point: &Point) -> Duration {
    known(point).warm_up.latency
}

/// Returns a run that is long enough for the latency of the point's system.
pub(crate) fn fitted(point: &Point, run: Run, goes_on: &mut dyn FnMut() -> bool) -> Result<Run, DriveError> {
    Ok(fitted_to(point, findings(point, run, goes_on)?.warm_up.latency, run))
}

fn fitted_to(point: &Point, latency: Duration, run: Run) -> Run {
    // A closed loop gets its responses in bursts, a latency apart. The window begins and ends between two of them.
    run.at_least(point, 3 * latency / 2, 4 * latency)
}

fn known(point: &Point) -> TrialFindings {
    let outcome = if point.cluster.protocol.is_system() { cache::get(point) } else { None };
    outcome.and_then(Result::ok).unwrap_or_default()
}

/// Returns what the trial of a point has found, and runs it if none has. A running cluster is tried by each point.
pub(super) fn findings(
    point: &Point,
    run: Run,
    goes_on: &mut dyn FnMut() -> bool,
) -> Result<TrialFindings, DriveError> {
    if needs_trial(point) {
        let filter = point.tests_syncs().then_some(SyncFilter::Syncs);
        let outcome = try_cluster(point, run, false, filter, goes_on).map_err(|error| error.to_string());
        if !goes_on() {
            return Err(DriveError::Interrupted);
        }
        outcome.iter().for_each(|findings| tell(point, findings));
        cache::insert(point, outcome);
    }
    let outcome = cache::get(point).unwrap_or(Ok(TrialFindings::default()));
    outcome.map_err(|why| DriveError::at(point.cluster.protocol.name())(io::Error::other(why)))
}

/// Prints the findings that change the run. A curve takes minutes, and a search does not show the warnings of the candidates that it
/// drops.
fn tell(point: &Point, findings: &TrialFindings) {
    let system = Description::of(point).map_or(point.cluster.protocol.name().into(), |it| with_settings(point, it));
    if findings.is_unreplicated {
        note(&format!("note: {system} acknowledges writes before it replicates them, so it is not ranked"));
    }
    if findings.is_unsynced {
        note(&format!("note: {system} acknowledges writes before it syncs them, so it is not ranked"));
    }
    if let Some(blind_spot) = findings.untested_sync {
        note(&format!("note: the durability fsync of {system} was not tested, because {blind_spot}"));
    }
    if findings.has_late_votes {
        note(&format!("note: {system} replicates only some time after its start, so each point waits for that"));
    }
}

/// Names a system with those of its description's settings that differ from their defaults.
fn with_settings(point: &Point, description: &Description) -> String {
    let axes = point.axes();
    let setting = |(name, default): &(String, String)| {
        let value = json_text(axes.get(&format!("{}_{name}", description.name))?);
        let is_default = value == *default || value.parse::<f64>().is_ok_and(|value| default.parse() == Ok(value));
        (!is_default).then(|| format!(" {name}={value}"))
    };
    let settings: String = description.settings.iter().filter_map(setting).collect();
    if settings.is_empty() { description.name.clone() } else { format!("{} with{settings}", description.name) }
}

fn try_cluster(
    point: &Point,
    run: Run,
    needs_free_ports: bool,
    filter: Option<SyncFilter>,
    goes_on: &mut dyn FnMut() -> bool,
) -> io::Result<TrialFindings> {
    let findings = TrialFindings { needs_free_ports, ..TrialFindings::default() };
    // Emulated links would delay a reply as much as a missing quorum does.
    let new_cluster = |filter| {
        let control = Control::new(head_start::clock(point));
        SystemCluster::new(point, &control, Network::default(), findings, Origin::Fresh(fresh_run()), filter)
    };
    let mut cluster = new_cluster(filter)?;
    match Trial::new(&mut cluster, goes_on).run(run) {
        // Reserved ports are safe from other programs, but only a server that sets SO_REUSEADDR can listen on them.
        Err(error) if error.kind() == ErrorKind::AddrInUse && !needs_free_ports => {
            drop(cluster);
            try_cluster(point, run, true, filter, goes_on)
        }
        // The filter keeps a program such as `sudo` from gaining privileges, and lets a signal interrupt a sync.
        Err(error) if error.kind() == ErrorKind::Unsupported && filter.is_some() => {
            drop(cluster);
            try_cluster(point, run, needs_free_ports, None, goes_on)
        }
        // Many programs have a ring that they never sync through, as libuv has one for epoll. Those also run without it.
        Ok(findings) if findings.missed_log == Some(BlindSpot::IoUring) => {
            drop(cluster);
            let mut cluster = new_cluster(Some(SyncFilter::WithoutIoUring))?;
            Ok(Trial { cluster: &mut cluster, goes_on, findings }.repeat_test_of_sync().unwrap_or(findings))
        }
        Err(error) if goes_on() => Err(cluster.with_logs(error)),
        outcome => outcome,
    }
}

/// The tests of a trial.
pub(super) struct Trial<'a> {
    cluster: &'a mut SystemCluster,
    goes_on: &'a mut dyn FnMut() -> bool,
    pub(super) findings: TrialFindings,
}

/// A request that has succeeded.
struct Exchange {
    reply: SystemReply,
    latency: Duration,
    /// A quote of the request and the response.
    quote: String,
}

impl<'a> Trial<'a> {
    pub(super) fn new(cluster: &'a mut SystemCluster, goes_on: &'a mut dyn FnMut() -> bool) -> Self {
        Self { findings: cluster.trial, cluster, goes_on }
    }

    fn run(mut self, run: Run) -> io::Result<TrialFindings> {
        let began = Instant::now();
        self.cluster.form(self.goes_on)?;
        self.findings.start_time = began.elapsed();
        self.cluster.upkeep(self.goes_on).create_scratch_keys()?;
        let members = self.cluster.faults.len();
        if self.cluster.service.info.description.is_some() {
            let [key, absent_key] = [0, SCRATCH_KEYS].map(|key| self.cluster.service.scratch.path(key));
            self.write_and_read(&key, &absent_key)?;
            if members > 1 {
                self.await_replication()?;
            }
            if members > 2 && !self.cluster.service.settings.drivers.is_empty() {
                self.test_reads_at_followers()?;
            }
        }
        if self.cluster.service.point.tests_syncs() {
            self.test_sync()?;
        }
        self.findings.warm_up = self.cluster.warm_up(Goal::of_trial(run), self.goes_on)?;
        self.cluster.check_kill((self.leader() + 1) % members)?;
        Ok(self.findings)
    }

    fn write_and_read(&mut self, key: &str, absent_key: &str) -> io::Result<()> {
        let service = self.cluster.service.clone();
        let value = sample_value(VERSION);
        let written = self.ask(SystemRequest::Put(key, &value))?.quote;
        let has_stale_reads = service.point.read_share() > 0.0 && service.point.reads.mode == ReadsMode::Stale;
        let stale = has_stale_reads.then_some(("stale_get", SystemRequest::StaleGet(key)));
        for (name, read) in [("get", SystemRequest::Get(key))].into_iter().chain(stale) {
            let began = Instant::now();
            loop {
                let Exchange { reply, quote, .. } = self.ask(read)?;
                match reply {
                    SystemReply::Value(Some(found)) if found == value => break,
                    // A server that answers too early has yet to apply the write. Pausing its followers shows that.
                    SystemReply::Value(None) if began.elapsed() < APPLY_PATIENCE => thread::sleep(RETRY_PAUSE),
                    _ => {
                        return Err(self.misread("did not read back the value that it wrote", name, &[written, quote]));
                    }
                }
            }
        }
        match self.ask(SystemRequest::Get(absent_key))? {
            Exchange { reply: SystemReply::Value(None), .. } => Ok(()),
            Exchange { quote, .. } => Err(self.misread("read a value of a key that it never wrote", "get", &[quote])),
        }
    }

    /// Returns the error for a wrong reply to the request that a description calls `read`.
    fn misread(&self, problem: &str, read: &str, exchanges: &[String]) -> io::Error {
        let remedy = match self.cluster.service.info.description.and_then(Description::http) {
            Some(_) => format!("; check `put` and `{read}`, and set `found` if the body is more than the value"),
            None => String::new(),
        };
        io::Error::other(format!("the trial {problem}{remedy}\n  {}", exchanges.join("\n  ")))
    }

    /// Sends a request to the leader until it succeeds.
    fn ask(&mut self, request: SystemRequest<'_>) -> io::Result<Exchange> {
        let began = Instant::now();
        loop {
            // Each try has a time of its own, so that the last one ends with the server's reason and not with our deadline.
            let (tried_at, timeout) = (Instant::now(), began.elapsed().max(FIRST_TIMEOUT));
            let transcript = Rc::new(RefCell::new(Transcript::default()));
            let member = self.leader();
            let asked = self.connect(member, &transcript).and_then(|mut connection| {
                let gives_up = &mut || tried_at.elapsed() > timeout || !(self.goes_on)();
                Ok((connection.ask(&[request], gives_up)?.remove(0).split().0, connection.is_ready()))
            });
            let latency = tried_at.elapsed();
            self.cluster.look(self.goes_on)?;
            let quote = match (&asked, self.cluster.service.database()) {
                (_, None) => transcript.borrow().quote(),
                (Ok((SystemReply::Value(Some(value)), _)), _) => format!("a read returned {}", quote(value)),
                (Ok((SystemReply::Value(None), _)), _) => "a read found nothing".into(),
                (Ok((SystemReply::Done, _)), _) => "a write was acknowledged".into(),
                _ => "the login is that of `client_user` and {secret}".into(),
            };
            // The operator of a running cluster needs the server's reason, and the author of a description also its request.
            let is_attached = self.cluster.members.is_none();
            let failure = |kind, problem: &str, why: &dyn Display| {
                io::Error::new(kind, if is_attached { why.to_string() } else { format!("{problem}: {why}\n  {quote}") })
            };
            let why = match asked {
                Ok((SystemReply::Failed(why), _)) => {
                    return Err(failure(ErrorKind::PermissionDenied, "the trial failed", &why));
                }
                Ok((reply, stays_open)) => {
                    let Some(why) = reply.error() else {
                        // Some servers close the connection only after an error, such as the 404 of a read.
                        self.findings.closes_connections |= !stays_open && reply == SystemReply::Done;
                        return Ok(Exchange { reply, latency, quote });
                    };
                    why.to_owned()
                }
                Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                    return Err(failure(error.kind(), "the trial failed", &error));
                }
                Err(error) if error.kind() == ErrorKind::TimedOut && !is_attached => {
                    format!("{error}; a member must serve several connections at once, and flush each response")
                }
                Err(error) => error.to_string(),
            };
            let patience = if is_attached { ATTACH_PATIENCE } else { PATIENCE };
            if began.elapsed() > patience {
                let problem = format!("the trial's request still fails after {} s", patience.as_secs());
                return Err(failure(ErrorKind::Other, &problem, &why));
            }
            self.cluster.service.board.lock().note_write_error(member);
            self.cluster.service.hurry();
            thread::sleep(RETRY_PAUSE);
        }
    }

    fn leader(&self) -> usize {
        let leader = self.cluster.service.board.lock().leader;
        leader.or(self.cluster.service.entry().0).unwrap_or(self.cluster.service.settings.first_leader)
    }

    fn connect(&self, member: usize, transcript: &Rc<RefCell<Transcript>>) -> io::Result<MemberConnection> {
        let service = &self.cluster.service;
        // A database's messages get no transcript, since they are binary or have a login.
        if service.database().is_some() {
            return self.cluster.network.at(service.node_beside(member), || service.connect(member))?;
        }
        let recorder =
            Recorder::new(service.info.adapter.session(&service.settings_for(member)), Rc::clone(transcript));
        let open = || MemberConnection::open(&service.addresses[member], Box::new(recorder));
        self.cluster.network.at(service.node_beside(member), open)?
    }
}

/// The version of the trial's value, whose text is `0123456789abcdef`.
const VERSION: u64 = 0xefcd_ab89_6745_2301;
const PATIENCE: Duration = Duration::from_secs(20);
const ATTACH_PATIENCE: Duration = Duration::from_secs(5);
const FIRST_TIMEOUT: Duration = Duration::from_secs(5);
const APPLY_PATIENCE: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
