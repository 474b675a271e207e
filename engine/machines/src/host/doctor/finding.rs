//! Result of a check: its severity, and the experiments that it affects.

use quorumbench_config::spec::{Durability, Placement, Point, TransportName};
use quorumbench_transports::socket;
use serde::{Deserialize, Serialize};

/// Result of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// Stable name of the check: `area.name`.
    pub check: String,
    /// Severity.
    pub level: Severity,
    /// Observation.
    pub what: String,
    /// Effect on measurements; empty if there is none.
    pub cost: String,
    /// Command or action that helps; empty if there is nothing to do.
    pub todo: String,
    /// Experiments that the finding affects.
    pub touches: Touches,
}

/// Severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// No problem.
    Ok,
    /// This machine does not provide the information.
    Unknown,
    /// Worth knowing when figures are read.
    Note,
    /// Figures are worse because of it, or mean something else.
    Warn,
}

/// Experiments that a finding affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Touches {
    /// Experiments timed by a wall clock, as opposed to simulated ones.
    Timed,
    /// Timed experiments whose nodes sleep until something arrives.
    Sleeping,
    /// Timed experiments over sockets.
    Sockets,
    /// Timed experiments over TCP with the congestion control `bbr`, or with none chosen.
    Bbr,
    /// Timed experiments over TCP.
    Tcp,
    /// Timed experiments over QUIC.
    Quic,
    /// Timed experiments on `io_uring`.
    IoUring,
    /// Timed experiments whose logs are synced.
    SyncedLogs,
    /// Experiments over several hosts.
    OtherHosts,
}

impl Touches {
    /// Returns true if the finding affects this point.
    pub fn concerns(self, point: &Point) -> bool {
        let transport = point.cluster.transport;
        !point.is_simulated()
            && match self {
                Self::Timed => true,
                Self::Sleeping => !point.cluster.wait.polls(),
                Self::Sockets => transport.has_sockets(),
                Self::Tcp => transport.is_tcp(),
                Self::Bbr => {
                    transport.is_tcp() && ["bbr", socket::AUTO].contains(&&*point.transport_options.congestion)
                }
                Self::Quic => transport == TransportName::Quic,
                Self::IoUring => transport == TransportName::Uring,
                Self::SyncedLogs => point.storage.durability == Durability::Fsync,
                Self::OtherHosts => point.cluster.placement == Placement::Hosts,
            }
    }
}

impl Finding {
    pub fn new(check: &str, level: Severity, what: impl Into<String>) -> Self {
        let (check, what) = (check.to_owned(), what.into());
        Self { check, level, what, cost: String::new(), todo: String::new(), touches: Touches::Timed }
    }

    pub fn ok(check: &str, what: impl Into<String>) -> Self {
        Self::new(check, Severity::Ok, what)
    }

    pub fn unknown(check: &str, what: impl Into<String>) -> Self {
        Self::new(check, Severity::Unknown, what)
    }

    pub fn note(check: &str, what: impl Into<String>) -> Self {
        Self::new(check, Severity::Note, what)
    }

    pub fn warn(check: &str, what: impl Into<String>) -> Self {
        Self::new(check, Severity::Warn, what)
    }

    #[must_use]
    pub fn costs(self, cost: impl Into<String>) -> Self {
        Self { cost: cost.into(), ..self }
    }

    #[must_use]
    pub fn todo(self, todo: impl Into<String>) -> Self {
        Self { todo: todo.into(), ..self }
    }

    pub(crate) fn touching(self, touches: Touches) -> Self {
        Self { touches, ..self }
    }
}
