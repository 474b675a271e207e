//! The contract of a system's adapter, and the connections that carry its requests.
//!
//! An adapter says how a member is started ([`System`]), and translates requests to and from bytes ([`SystemSession`]). The
//! engine owns the processes, sockets, retries and histories, so all systems are measured alike.
//! `Program::system` adds one, and so does a [description](super::described) in TOML.

use std::ffi::OsStr;
use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quorumbench_config::spec::{Durability, Point};
use quorumbench_protocols::{SettingError, Settings};
use serde::{Deserialize, Serialize};

use crate::adapter::address::WrittenEndpoint;
use crate::adapter::identity::Identity;
use crate::adapter::keys::PLAINTEXT_PASSWORD;
use crate::adapter::topology::Topology;

pub(crate) mod address;
pub(crate) mod connection;
pub(crate) mod growth;
pub(crate) mod identity;
pub(crate) mod keys;
pub(crate) mod log;
pub(crate) mod memory;
pub(crate) mod pool;
pub(crate) mod router;
pub(crate) mod secret;
pub(crate) mod stream;
pub(crate) mod tls;
pub(crate) mod topology;
pub(crate) mod values;

/// The adapter of a system.
///
/// A system with an adapter gets the keys `program`, `args`, `endpoints`, `max_bytes` and `max_open_bytes`, and the
/// faults and the check of all systems. It does not get TLS, authentication, quotas, compare-and-swap, watchers, the
/// fault `transfer`, the keys `prefix` and `routing`, or a limit on its log. The estimates of its memory are guesses.
/// The member that `cluster.leader` names is started first, but need not win the election.
pub trait System: Debug + Send + Sync + 'static {
    /// Finds the program of the members, before a run begins.
    ///
    /// # Errors
    /// A message that says how to get the program.
    fn program(&self, settings: &SystemSettings) -> Result<PathBuf, String>;

    /// Returns the command that runs a member until it is killed. It may first write files into the member's folder, where
    /// the command runs. A restart calls this again, and the folder still has the member's data.
    fn command(&self, settings: &SystemSettings, member: &MemberPlan<'_>) -> io::Result<Command>;

    /// Creates the client's side of a new connection to a member.
    fn session(&self, settings: &SystemSettings) -> Box<dyn SystemSession>;

    /// Creates the client's side of a connection that only asks for the status. The member may close it after each reply.
    fn status_session(&self, settings: &SystemSettings) -> Box<dyn SystemSession> {
        self.session(settings)
    }

    /// Refuses settings that started members cannot take.
    ///
    /// # Errors
    /// The name of the key, without its table, and the reason.
    fn accepts(&self, _settings: &SystemSettings) -> Result<(), SettingError> {
        Ok(())
    }
}

/// The client's side of one connection, without I/O.
pub trait SystemSession {
    /// Takes a request, whose reply must have this `id`. Many requests may be open, and be answered in any order.
    fn request(&mut self, id: u64, request: SystemRequest<'_>, buffers: &mut SessionBuffers);

    /// Consumes the whole messages of the input, and appends output and replies. It is called once the connection is open,
    /// after requests, and after input.
    ///
    /// # Errors
    /// The connection is of no more use. [`io::ErrorKind::PermissionDenied`] ends the run; after others a new one is opened.
    fn exchange(&mut self, buffers: &mut SessionBuffers) -> io::Result<()>;

    /// Returns whether the session takes requests, for example after a greeting.
    fn is_ready(&self) -> bool {
        true
    }

    /// Returns the number of open requests beyond which the member makes further ones wait, if it has told one.
    fn max_open(&self) -> Option<usize> {
        None
    }

    /// Takes the time for which the member has sent nothing although requests are open, and may queue a ping. Returns whether
    /// the system's own client closes the connection now.
    fn gives_up_after(&mut self, _silence: Duration) -> bool {
        false
    }

    /// Appends the last output of a connection that the client closes.
    fn close(&mut self, _buffers: &mut SessionBuffers) {}
}

/// The bytes and replies of a connection.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct SessionBuffers {
    /// Bytes from the member that the session has not consumed.
    pub input: BytesMut,
    /// Bytes that are still to be sent.
    pub output: BytesMut,
    /// Replies, each with the id of its request.
    pub replies: Vec<(u64, SystemReply)>,
    /// True once the member has closed the connection in good order, so that the input is complete.
    pub(crate) is_at_end: bool,
    /// The time for which the member has asked the client to wait after the last reply.
    pub(crate) retry_after: Option<Duration>,
}

/// A request to a member. Keys are paths such as `/quorumbench/00c0ffee00c0ffee/17`. An adapter answers a variant that it
/// does not know with [`SystemReply::Failed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SystemRequest<'a> {
    /// Writes a value to a key.
    Put(&'a str, &'a [u8]),
    /// Reads a key, as freshly as the system can.
    Get(&'a str),
    /// Reads a key from the member's own state.
    StaleGet(&'a str),
    /// Asks for the member's role.
    Status,
    /// Removes all keys with this prefix, from a cluster that the run has not started.
    DeleteAll(&'a str),
    /// Creates a key without a value.
    Create(&'a str),
    /// Creates a key with a value.
    Insert(&'a str, &'a [u8]),
    /// Writes a value to a key if that has this version.
    Swap(&'a str, &'a [u8], u64),
    /// Removes a key, unless it has children.
    Delete(&'a str),
    /// Hands leadership to the member with this id.
    HandOver(u64),
    /// Asks for a reply to each write below this prefix: from this version on, or with 0 from now on.
    Watch(&'a str, u64),
}

/// A member's reply.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::large_enum_variant, reason = "programs construct `Status`, so it cannot be boxed")]
pub enum SystemReply {
    /// The write or the removal is committed.
    Done,
    /// The value that was read; `None` for an absent key.
    Value(Option<Bytes>),
    /// The member's role.
    Status(MemberStatus),
    /// The request certainly had no effect, and may be sent again.
    Refused(String),
    /// The request may have had an effect, or may still have one.
    Unknown(String),
    /// The request can never succeed. The run ends with this message.
    Failed(String),
    /// Like `Unknown`, but no failure of the system, so the request is sent again at once. The member has closed a connection that was kept
    /// open, as it may at any time, or the time that it has asked to wait is over.
    Retry(String),
    /// The key that was to be created is there already.
    Exists,
    /// Like `Done`, with the key's new version.
    DoneAt(u64),
    /// Like `Value`, with the key's version.
    ValueAt(Option<Bytes>, u64),
    /// The key of a swap has this other value and version.
    Conflict(Option<Bytes>, u64),
    /// Like `Refused`, because the session must log in again, which it does.
    LoginExpired,
    /// A watch has begun, when the system had this version.
    Watching(u64),
    /// A watch has ended, because the system no longer has the versions that it asked for.
    Compacted,
    /// A watched key was written, and has this version.
    Changed(String, u64),
    /// Like `Refused`, because another node of a sharded cluster has the key.
    Redirected {
        /// The address of the key's node, as `HOST:PORT`.
        node: String,
        /// False if only this request is to go there, while the key's slot is being moved.
        is_for_good: bool,
    },
}

impl SystemReply {
    /// Returns the text of an error after which the request may be sent again.
    pub fn error(&self) -> Option<&str> {
        match self {
            Self::Refused(why) | Self::Unknown(why) | Self::Retry(why) => Some(why),
            Self::LoginExpired => Some("the authentication token has expired"),
            Self::Redirected { .. } => Some("another node has the key"),
            _ => None,
        }
    }

    /// Returns whether it is an error of a request that certainly had no effect.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused(_) | Self::LoginExpired | Self::Redirected { .. })
    }

    /// Returns the reply as a system without versions gives it, and the version.
    pub fn split(mut self) -> (Self, Option<u64>) {
        let version = self.take_version();
        (self, version)
    }

    /// Removes the version from the reply, and returns it. Working in place saves moving a large value.
    pub(crate) fn take_version(&mut self) -> Option<u64> {
        let (plain, version) = match self {
            Self::DoneAt(version) => (Self::Done, *version),
            Self::ValueAt(value, version) => (Self::Value(value.take()), *version),
            Self::Conflict(_, version) => return Some(*version),
            _ => return None,
        };
        *self = plain;
        Some(version)
    }
}

/// A member's own view of its role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "a member tells each of these by itself")]
pub struct MemberStatus {
    /// True if it leads, or knows a leader.
    pub serves: bool,
    /// True if it leads.
    pub leads: bool,
    /// A number that grows with each election. It tells a deposed leader from its successor.
    pub term: u64,
    /// The position of the last write that it has applied, which is the same on all members.
    pub applied: u64,
    /// The version of its program.
    pub version: String,
    pub id: u64,
    /// The id of its leader; 0 if it does not tell that.
    pub(crate) leader_id: u64,
    pub(crate) cluster_id: u64,
    pub(crate) is_learner: bool,
    /// True if this user may not ask for its role.
    pub(crate) is_denied: bool,
    pub(crate) heap_bytes: Option<u64>,
    /// The estimated size of a snapshot of its data before the point.
    pub snapshot_bytes: Option<u64>,
    /// The most connections that it takes from one address.
    pub(crate) max_connections: Option<usize>,
    /// Bytes of its database, if a quota limits them.
    pub(crate) database_bytes: Option<u64>,
    /// The part of those bytes that is not in free pages.
    pub(crate) used_bytes: Option<u64>,
    pub(crate) quota_bytes: Option<u64>,
    /// `None` unless it evicts keys at a limit on its memory.
    pub(crate) memory: Option<MemoryUse>,
    /// `None` unless the run must count its terms.
    pub(crate) replication: Option<Replication>,
    /// `None` unless it is a node of a sharded cluster, or a Sentinel.
    pub(crate) topology: Option<Box<Topology>>,
    /// The response of a described system, quoted for messages.
    pub response: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemoryUse {
    pub(crate) used_bytes: u64,
    pub(crate) max_bytes: u64,
}

/// The state of a server that replicates without terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Replication {
    /// A hash of the id of its history, which a primary draws anew when it is promoted or restarted.
    pub(crate) id: u64,
    pub(crate) is_replica: bool,
    /// The replicas that are connected to it.
    pub(crate) replicas: u64,
}

/// The settings of a point that concern its system.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
#[non_exhaustive]
pub struct SystemSettings {
    /// `cluster.heartbeat`.
    pub heartbeat: Duration,
    /// `cluster.election_timeout`.
    pub election_timeout: Duration,
    /// The member that should lead first. It is started before the others.
    pub first_leader: usize,
    /// The key `program` of the system's table, if it is set.
    pub program: Option<PathBuf>,
    /// The key `args` of the system's table.
    pub args: Vec<String>,
    /// All keys of the system's table, among them those of `Program::setting`.
    pub own: Settings,
    /// The connections that the driver of each client may open.
    pub(crate) driver_connections: usize,
    /// The parent of the keys of all runs.
    pub root: String,
    /// The scheme, host and port of the member that a session is for.
    pub origin: String,
    /// True if the session is to behave as the system's own client does: it waits for a leader, and has that client's timeouts.
    pub(crate) is_native: bool,
    /// True if each command of the session is for a slot that its node is importing.
    pub(crate) is_asking: bool,
    /// True if the session is the conductor's, whose reads must show all that a member has.
    pub(crate) is_for_upkeep: bool,
    /// `reads.followers`.
    pub(crate) reads_at_followers: bool,
    /// The id of the member that a session is for.
    pub member: usize,
    /// The addresses of the members that the run has started.
    pub cluster: Vec<MemberPorts>,
    /// For each of those members, the addresses of a description's `{peer3}` and later ones.
    pub(crate) further_ports: Vec<Vec<SocketAddr>>,
    /// The value of a description's `{secret}`.
    pub secret: String,
    /// `None` unless the members demand a certificate.
    pub identity: Option<Identity>,
    /// The endpoints of a running cluster; empty for members that the run starts.
    pub endpoints: Vec<WrittenEndpoint>,
    /// A key of the run that is never written.
    pub(crate) absent_key: String,
    /// The address of each client's driver.
    pub drivers: Vec<SocketAddr>,
    pub durability: Durability,
    pub(crate) max_value_bytes: usize,
}

/// The pings of a gRPC client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Keepalive {
    /// The silence before a ping.
    pub(crate) time: Duration,
    /// The wait for its response.
    pub(crate) timeout: Duration,
}

/// The place of a member that is about to start.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct MemberPlan<'a> {
    /// The member's index in `cluster`.
    pub id: usize,
    /// The addresses of all members.
    pub cluster: &'a [MemberPorts],
    /// The result of [`System::program`].
    pub program: &'a Path,
    /// The member's own folder.
    pub folder: &'a Path,
    /// False for a restart.
    pub(crate) is_first_start: bool,
}

/// The addresses that are reserved for a member. It must listen on no other, and set `SO_REUSEADDR` to be restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberPorts {
    /// The address for clients.
    pub client: SocketAddr,
    /// Two addresses for the other members.
    pub peers: [SocketAddr; 2],
}

/// The values that all members of a started cluster must agree on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ClusterPlan {
    /// For each member, its address for clients, and two or more for its peers.
    pub(crate) addresses: Vec<Vec<SocketAddr>>,
    pub(crate) secret: String,
    pub(crate) identity: Option<Identity>,
}

impl SystemSettings {
    pub(crate) fn with_plan(self, plan: &ClusterPlan) -> Self {
        let ports = |own: &Vec<SocketAddr>| MemberPorts { client: own[0], peers: [own[1], own[2]] };
        Self {
            cluster: plan.addresses.iter().map(ports).collect(),
            further_ports: plan.addresses.iter().map(|own| own[3..].to_vec()).collect(),
            secret: plan.secret.clone(),
            identity: plan.identity.clone(),
            ..self
        }
    }

    pub fn of(point: &Point) -> Self {
        Self {
            heartbeat: point.cluster.heartbeat,
            election_timeout: point.cluster.election_timeout,
            first_leader: point.first_leader(0).unwrap_or_default(),
            program: point.system_text("program").map(PathBuf::from),
            args: point.system_text("args").unwrap_or_default().split_whitespace().map(str::to_owned).collect(),
            own: point.settings.clone(),
            driver_connections: point.driver_connections.div_ceil(point.load.clients),
            root: point.root(),
            origin: String::new(),
            is_native: false,
            is_asking: false,
            is_for_upkeep: false,
            reads_at_followers: point.reads.followers,
            member: 0,
            cluster: Vec::new(),
            further_ports: Vec::new(),
            secret: String::new(),
            identity: None,
            endpoints: WrittenEndpoint::all_of(point).collect(),
            absent_key: String::new(),
            drivers: Vec::new(),
            durability: point.storage.durability,
            max_value_bytes: point.payloads().largest(),
        }
    }

    pub fn is_attached(&self) -> bool {
        !self.endpoints.is_empty()
    }

    /// Returns whether a password may go to the endpoints in plain text: if it stays on this machine, or the user has asked for that.
    pub(crate) fn allows_plaintext_password(&self) -> bool {
        self.own.switch(PLAINTEXT_PASSWORD).unwrap_or(false) || self.endpoints.iter().all(WrittenEndpoint::is_loopback)
    }

    /// Returns the keepalive of a system that has the keys for one, as gRPC applies them; `None` if it is switched off.
    pub(crate) fn keepalive(&self) -> Option<Keepalive> {
        const MIN_TIME: Duration = Duration::from_secs(10);
        const USUAL_TIMEOUT: Duration = Duration::from_secs(20);
        let setting = |name| self.own.duration(name).ok().filter(|time| !time.is_zero());
        let time = setting("keepalive_time")?.max(MIN_TIME);
        Some(Keepalive { time, timeout: setting("keepalive_timeout").unwrap_or(USUAL_TIMEOUT) })
    }
}

/// Returns the absolute path of a program. A mere name is sought in `PATH`.
pub(crate) fn find_program(program: &Path) -> Option<PathBuf> {
    find_program_in(&std::env::var_os("PATH").unwrap_or_default(), program)
}

/// Returns the absolute path of a program. A mere name is sought in some folders, which are listed as in `PATH`.
pub(crate) fn find_program_in(folders: &OsStr, program: &Path) -> Option<PathBuf> {
    let is_runnable = |path: &PathBuf| path.is_file() && rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok();
    let found = if program.components().count() > 1 {
        Some(quorumbench_machines::host::at_home(program)).filter(is_runnable)
    } else {
        std::env::split_paths(folders).map(|folder| folder.join(program)).find(is_runnable)
    };
    std::path::absolute(found?).ok()
}
