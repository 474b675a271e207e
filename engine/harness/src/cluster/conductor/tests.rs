//! Tests of the conductor.

use quorumbench_config::spec::Spec;
use quorumbench_transports::Clock;

use super::*;
use crate::cluster::faults::FaultTarget;
use crate::cluster::faults::outcome::ClusterReport;
use crate::cluster::reports::control::{Control, Notice};
use crate::cluster::reports::orders::{Order, ReplicaStatus};

/// A cluster on a test clock, whose client stands still once it is ready.
struct Frozen {
    control: Control,
    now: Nanos,
}

impl Cluster for Frozen {
    fn now(&self) -> Nanos {
        self.now
    }

    fn run_until(&mut self, until: Nanos) {
        self.now = until.min(self.now + 100_000_000);
    }

    fn begin(&mut self, begun: Begun) {
        self.control.begin(begun);
    }

    fn check(&mut self) -> Result<(), DriveError> {
        Ok(())
    }

    fn end(self: Box<Self>) -> Result<ClusterReport, DriveError> {
        Ok(ClusterReport::default())
    }
}

impl FaultTarget for Frozen {
    fn control(&self) -> &Control {
        &self.control
    }

    fn status(&self, _: usize) -> Option<ReplicaStatus> {
        None
    }

    fn kill(&mut self, _: usize) -> Result<(), DriveError> {
        Ok(())
    }

    fn power_off(&mut self, _: usize) {}

    fn set_loss(&mut self, _: &[quorumbench_machines::packets::LinkLoss]) {}

    fn restart(&mut self, _: usize) -> Result<(), DriveError> {
        Ok(())
    }

    fn order(&mut self, _: usize, _: Order) {}
}

#[test]
fn a_client_that_stands_still_is_not_waited_for_for_ever() {
    let spec = Spec::parse("name = 'x'", "x.toml", &[]).expect("a config");
    let mut cluster = Frozen { control: Control::new(Clock::start()), now: Nanos::ZERO };
    cluster.control.hear(Notice::Ready);
    let conducted = conduct(&mut cluster, &spec.points()[0], spec.run(), 1, &[], &false.into(), &mut |_| ());
    let error = conducted.err().expect("the client never ends").to_string();
    assert!(error.contains("a client is still running 15 s after"), "{error}");
    let give_up_at = cluster.control.begun().expect("it began").give_up_at;
    assert_eq!(cluster.now.saturating_since(give_up_at), 15_000_000_000 + POLL_NS);
}
