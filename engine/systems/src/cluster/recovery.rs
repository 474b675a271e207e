//! The time from a fault until the service is back, in which errors are the fault's and not the system's.

use std::time::Duration;

use quorumbench_protocols::Nanos;

/// The faults of a point so far, and the service since.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Recovery {
    /// The last start or end of a fault; `None` before the first.
    pub(super) fault_at: Option<Nanos>,
    /// True while packets are lost or delayed, which can cause errors at any time.
    pub(super) has_link_fault: bool,
    /// True while a member is stopping, which can too.
    pub(super) is_stopping: bool,
    /// The first fault after which no command has succeeded yet.
    pub(super) down_since: Option<Nanos>,
    recovered_at: Nanos,
    /// The time of the last success.
    pub(super) succeeded_at: Nanos,
}

impl Recovery {
    pub(super) fn note_fault(&mut self, now: Nanos, has_link_fault: bool) {
        self.fault_at = Some(now);
        self.has_link_fault = has_link_fault;
        self.down_since.get_or_insert(now);
    }

    pub(super) fn note_success(&mut self, sent_at: Nanos, now: Nanos) {
        self.succeeded_at = now;
        if self.fault_at.is_some_and(|at| sent_at >= at + FAULT_DELAY_NS) && self.down_since.take().is_some() {
            self.recovered_at = now;
        }
    }

    /// Returns the time for which the members' connections may stay silent once their links work again. TCP doubles its retransmission
    /// timeout in a partition, so that can be as long as the partition was.
    pub(super) fn tcp_backoff(&self, now: Nanos) -> Duration {
        let partition_ns = self.fault_at.filter(|_| self.has_link_fault).map_or(0, |at| now.saturating_since(at));
        Duration::from_nanos(partition_ns).min(MAX_RETRANSMISSION_TIMEOUT)
    }

    /// Returns whether a fault explains an error of a request, given the last change of the leader. A client library needs a moment
    /// longer than the cluster, which is `calm_ns`.
    pub(super) fn explains(&self, sent_at: Nanos, changed_at: Nanos, calm_ns: u64) -> bool {
        self.fault_at.is_some()
            && (self.has_link_fault
                || self.is_stopping
                || self.down_since.is_some()
                || sent_at < self.recovered_at.max(changed_at) + calm_ns)
    }
}

/// The time that a signal, or a change of the links, may need to take effect.
const FAULT_DELAY_NS: u64 = 50_000_000;
/// Linux's `TCP_RTO_MAX`.
const MAX_RETRANSMISSION_TIMEOUT: Duration = Duration::from_secs(120);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_explains_errors_until_its_outage_is_over_however_long_that_takes() {
        let seconds = |count: u64| Nanos(count * 1_000_000_000);
        let explains = |recovery: &Recovery, at| recovery.explains(seconds(at), Nanos::ZERO, seconds(2).0);
        let mut recovery = Recovery::default();
        assert!(!explains(&recovery, 1));
        recovery.note_fault(seconds(2), false);
        recovery.note_success(seconds(1), seconds(3));
        assert!(explains(&recovery, 60), "the old leader has answered that one");
        recovery.note_success(seconds(61), seconds(61));
        assert_eq!([62, 63].map(|at| explains(&recovery, at)), [true, false]);
    }
}
