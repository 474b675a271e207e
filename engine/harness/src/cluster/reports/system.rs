//! The results that only a run of a system has.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use hdrhistogram::Histogram;
use quorumbench_machines::process::syncs::BlindSpot;
use quorumbench_node::measure::{Staleness, Window, histogram};
use quorumbench_protocols::Nanos;
use serde::{Deserialize, Serialize};

/// The results of a run of a system, besides its outcome.
#[derive(Clone, Debug, Default)]
pub struct SystemReport {
    /// The versions that the members told.
    pub versions: BTreeSet<String>,
    /// The names of the endpoints of a user's cluster, and what the run saw of it. All four are empty for started members.
    pub endpoints: Vec<String>,
    pub elections: Vec<Election>,
    pub absences: Vec<Absence>,
    /// The endpoints at which several members answered.
    pub proxies: Vec<usize>,
    /// True if a member did not tell this user its role, or if a description cannot ask for it.
    pub is_denied: bool,
    /// The bytes that the point was allowed to write at its start, and their limit in words.
    pub allowance: Option<(u64, String)>,
    pub counts: RequestCounts,
    /// The last error in the window that failed a command; in a running cluster, the last of any.
    pub last_error: Option<String>,
    pub window: Option<Window>,
    /// The start of that window on this machine's calendar, for a running cluster.
    pub began_at: Option<SystemTime>,
    pub watchers: Vec<WatcherReport>,
    /// The command line of member 0; empty if the run did not start it.
    pub command: Vec<String>,
    /// True if the leader was not among the endpoints.
    pub is_forwarded: bool,
    /// The operations of all clients, if the run is checked or has watchers.
    pub history: Vec<RecordedOperation>,
    /// The preloaded value of each key in the history, as a write before all those operations.
    pub first_writes: Vec<RecordedOperation>,
    pub read_back: ReadBack,
    /// The first values that were read although the load writes none like them, each with its hash.
    pub foreign_values: Vec<(u64, Bytes)>,
    /// The message about keys that could not be removed.
    pub keys_left: Option<String>,
    /// The command that removes the point's keys from a running cluster, if one is known.
    pub removal: Option<String>,
    pub by_member: MemberRecords,
    /// `None` unless the load reads from replicas.
    pub staleness: Option<Staleness>,
    pub trial: TrialFindings,
    /// The warm-up before the load; `None` for a user's cluster.
    pub warm_up: Option<WarmUp>,
    /// The output of the members, if the run is checked.
    pub logs: Vec<MemberLog>,
    /// The folder in which that output was kept on request.
    pub logs_folder: Option<PathBuf>,
    /// True if a started member has told an applied index.
    pub tells_applied: bool,
    /// The CPU time of a described system's drivers in the window.
    pub driver_cpu_ns: Option<u64>,
    /// The longest time in the window for which one of their threads ran, or waited for a core.
    pub busiest_driver_ns: Option<u64>,
    /// A member that made no sync while its disk was to be slow.
    pub never_delayed: Option<usize>,
}

/// The reads of a check after the load.
#[derive(Clone, Debug, Default)]
pub struct ReadBack {
    /// A read of each written key, after the whole history and all `steps`. `None` if that failed, so that lost writes may be unseen.
    pub reads: Option<Vec<RecordedOperation>>,
    pub steps: Vec<RecoveryStep>,
    /// The reason why the check is undecided.
    pub gap: Option<String>,
}

/// A step of the check of a recovery, after which all keys are read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryStep {
    /// This member serves the reads, after it was restarted.
    RestartedMember(usize),
    AllRestarted,
}

/// The findings of a started system's trial.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a finding of its own")]
pub struct TrialFindings {
    /// The time from the start of the first member until the cluster was ready.
    pub start_time: Duration,
    /// True if a member could not listen on ports that were reserved for it.
    pub needs_free_ports: bool,
    /// True if the leader kept acknowledging writes while a majority was paused.
    pub is_unreplicated: bool,
    /// True if it did so only at first.
    pub has_late_votes: bool,
    /// True if it served a read then.
    pub has_local_reads: bool,
    /// True if it claims `fsync`, and acknowledged a write while the syncs of all members were held.
    pub is_unsynced: bool,
    /// The reason why such an acknowledgement proves nothing, if there was one.
    pub untested_sync: Option<BlindSpot>,
    /// The reason why a delay of its syncs may not reach its log.
    pub missed_log: Option<BlindSpot>,
    /// True if an open write held up a later request on its connection.
    pub is_serial: bool,
    /// True if it closes each connection after one response.
    pub closes_connections: bool,
    pub warm_up: WarmUp,
}

/// The requests that brought a cluster up to its speed, and what they have shown.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct WarmUp {
    /// The time that a trial's warm-up takes at least.
    pub planned: Duration,
    pub took: Duration,
    /// The requests that succeeded.
    pub requests: u64,
    /// Their rate in the last quarter of the time, and the time after which it was first nearly reached.
    pub per_s: f64,
    pub reached_after: Duration,
    /// True if that rate was still rising.
    pub is_unsettled: bool,
    /// The time of the quickest write.
    pub latency: Duration,
    /// The time after which a request will get no response; `None` unless the system has lost one.
    pub lost_after: Option<Duration>,
}

/// The output of a member or a driver.
#[derive(Clone, Debug)]
pub struct MemberLog {
    pub file: String,
    pub bytes: Vec<u8>,
}

/// The service that clients got from each member of a user's cluster.
#[derive(Clone, Debug, Default)]
pub struct MemberRecords {
    /// The requests in the window, by endpoint.
    pub requests: Vec<MemberRequests>,
    pub waits: Vec<MemberWait>,
    /// The send times of writes that were repeated after an error which left their outcome unknown.
    pub unknown: Vec<Nanos>,
}

#[derive(Clone, Debug)]
pub struct MemberRequests {
    /// The time of each request until its response or its failure.
    pub latencies: Histogram<u64>,
    pub errors: u64,
}

/// A long time in which a client had writes, or reads, waiting for one member, and none of them succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberWait {
    pub endpoint: usize,
    pub during: Range<Nanos>,
}

/// The first news of a leader.
#[derive(Clone, Copy, Debug)]
pub struct Election {
    pub at: Nanos,
    pub term: u64,
    /// The endpoint at which it answers, if it has one of its own.
    pub leader: Option<usize>,
    /// The last time at which its predecessor still claimed to lead, and so may have acknowledged writes.
    pub contested_until: Nanos,
}

/// A time in which an endpoint did not answer.
#[derive(Clone, Debug)]
pub struct Absence {
    pub endpoint: usize,
    pub from: Nanos,
    /// `None` if it never came back.
    pub until: Option<Nanos>,
    pub cause: String,
}

/// Counts of the requests that clients sent.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct RequestCounts {
    pub all: u64,
    /// Requests that waited because their connection had `max_open` others.
    pub held: u64,
    pub max_open: usize,
    /// Commands that waited in the client because the guard allowed no further request.
    pub throttled: u64,
    /// Reads in the window that found nothing, although their key was preloaded.
    pub empty_reads: u64,
    /// Reads in the window that found a value of a length that no write had.
    pub wrong_reads: u64,
    /// Writes that a member had not answered when their client ended.
    pub abandoned: u64,
}

/// The events that a watcher got.
#[derive(Clone, Debug, Default)]
pub struct WatcherReport {
    pub events: Vec<WatchEvent>,
    /// True if a compaction removed events while the watcher was away, as a system may.
    pub has_gap: bool,
    /// The reason why it had no working watch at the end. The system is then not to blame for the last events.
    pub failure: Option<String>,
}

/// A write as it reached a watcher.
#[derive(Clone, Copy, Debug)]
pub struct WatchEvent {
    pub key: u64,
    pub version: u64,
    pub at_ns: u64,
}

/// A request that a member got, unless it certainly had no effect. Systems do not recognize copies, so each copy is one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedOperation {
    pub key: u64,
    pub is_write: bool,
    /// The hash of the value that was written or read; `None` for an absent key.
    pub value: Option<u64>,
    /// The first eight bytes of that value, and its length. The rest of a written value follows from those.
    pub value_head: u64,
    pub value_bytes: u32,
    pub client: u32,
    pub member: u32,
    pub sent_ns: u64,
    /// The time that its command had waited before, in the client and in earlier requests; 0 without watchers.
    pub waited_ns: u64,
    /// `None` for a write whose outcome is unknown.
    pub answered_ns: Option<u64>,
    /// The version that the reply had, if the system tells it.
    pub version: Option<u64>,
    /// The version that a compare-and-swap expected. One that found another is a read.
    pub expected: Option<u64>,
}

impl ReadBack {
    pub fn reads(&self) -> &[RecordedOperation] {
        self.reads.as_deref().unwrap_or_default()
    }

    pub fn add(&mut self, step: RecoveryStep, reads: Vec<RecordedOperation>) {
        self.steps.push(step);
        self.reads = Some(reads);
    }
}

impl RecordedOperation {
    /// Returns the operation with the value that it wrote or read. Written values differ in their first eight bytes.
    #[must_use]
    pub fn with_value(self, value: Option<&[u8]>) -> Self {
        let bytes = value.unwrap_or_default();
        let (head, rest) = bytes.split_first_chunk().unwrap_or((&[0; 8], bytes));
        let value_head = u64::from_le_bytes(*head);
        let value = value.map(|_| value_head ^ u64::from(crc32c::crc32c(rest)));
        Self { value, value_head, value_bytes: bytes.len() as u32, ..self }
    }
}

impl MemberRecords {
    pub fn add(&mut self, other: Self) {
        self.requests.resize_with(other.requests.len(), MemberRequests::default);
        for (sum, more) in self.requests.iter_mut().zip(other.requests) {
            sum.latencies += more.latencies;
            sum.errors += more.errors;
        }
        self.waits.extend(other.waits);
        self.unknown.extend(other.unknown);
    }
}

impl MemberWait {
    pub fn length_within(&self, window: Window) -> u64 {
        window.overlap_ns(self.during.start, self.during.end)
    }
}

impl Default for MemberRequests {
    fn default() -> Self {
        Self { latencies: histogram(), errors: 0 }
    }
}

impl RequestCounts {
    pub fn add(&mut self, other: Self) {
        self.all += other.all;
        self.held += other.held;
        self.abandoned += other.abandoned;
        self.empty_reads += other.empty_reads;
        self.wrong_reads += other.wrong_reads;
        self.throttled += other.throttled;
        self.max_open = self.max_open.max(other.max_open);
    }
}
