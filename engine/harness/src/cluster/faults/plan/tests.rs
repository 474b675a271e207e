//! Tests of the schedule, against replicas that record their orders.

use std::time::Duration;

use quorumbench_config::spec::FaultKind::{Kill, Partition, Pause};
use quorumbench_config::spec::Spec;
use quorumbench_transports::Clock;

use super::*;

/// Three replicas that record their orders. The first one leads.
struct Told {
    control: Control,
    delivered: [u64; 3],
    orders: Vec<(usize, Order)>,
}

impl FaultTarget for Told {
    fn control(&self) -> &Control {
        &self.control
    }

    fn status(&self, index: usize) -> Option<ReplicaStatus> {
        Some(ReplicaStatus { delivered: self.delivered[index], ..ReplicaStatus::default() })
    }

    fn kill(&mut self, _: usize) -> Result<(), DriveError> {
        Ok(())
    }

    fn power_off(&mut self, _: usize) {}

    fn set_loss(&mut self, _: &[LinkLoss]) {}

    /// Restarts the replica with nothing delivered; it has yet to read its log.
    fn restart(&mut self, index: usize) -> Result<(), DriveError> {
        self.delivered[index] = 0;
        Ok(())
    }

    fn order(&mut self, index: usize, order: Order) {
        self.orders.push((index, order));
    }
}

const MS: u64 = 1_000_000;

/// Returns a fault of replica 1 that begins at `at` and lasts `lasts` milliseconds.
fn fault(at: u64, kind: FaultKind, lasts: u64) -> Fault {
    Fault::new(Duration::from_millis(at), kind).on(Target::Id(1)).lasting(Duration::from_millis(lasts))
}

fn start(faults: &[Fault]) -> (FaultPlan, Told) {
    let spec = Spec::parse("name = 'plan'", "plan.toml", &[]).expect("a valid config");
    let plan = FaultPlan::new(faults, &spec.points()[0], Window { from: Nanos(0), until: Nanos(10_000 * MS) }, 1);
    let control = Control::new(Clock::start());
    control.note(EventKind::Leader, NodeId(0));
    (plan, Told { control, delivered: [0; 3], orders: Vec::new() })
}

/// Returns the faults that replica 1 is told to begin or end, each with the time in milliseconds.
fn orders(faults: &[Fault]) -> Vec<(u64, FaultKind, bool)> {
    let (mut plan, mut told) = start(faults);
    let mut orders = Vec::new();
    for at in 0..1000 {
        plan.turn(Nanos(at * MS), &mut told).expect("nothing fails");
        for order in told.orders.drain(..) {
            match order {
                (1, Order::Fault { kind, on }) => orders.push((at, kind, on)),
                other => assert!(matches!(other, (1, Order::CatchUp { .. })), "{other:?}"),
            }
        }
    }
    orders
}

#[test]
fn the_lag_of_a_restarted_replica_excludes_its_own_log() {
    let (mut plan, mut told) = start(&[fault(100, Kill, 50)]);
    let delivered = [[1000, 1000, 990], [1040, 1000, 1030], [1050, 0, 1040], [1060, 700, 1050], [1070, 1065, 1070]];
    for (at, delivered) in [100, 150, 160, 170, 180].into_iter().zip(delivered) {
        told.delivered = delivered;
        plan.turn(Nanos(at * MS), &mut told).expect("nothing fails");
    }
    let lags: Vec<_> = plan.done[0].samples.iter().map(|sample| sample.lag).collect();
    assert_eq!(lags, [40, 50, 60, 5]);
}

#[test]
fn other_faults_continue_after_a_restart() {
    let orders = orders(&[fault(100, Partition, 300), fault(110, Pause, 20), fault(150, Kill, 50)]);
    assert_eq!(orders[..3], [(100, Partition, true), (110, Pause, true), (130, Pause, false)]);
    assert_eq!(orders[3..], [(200, Partition, true), (400, Partition, false)]);
}

#[test]
fn two_of_a_kind_go_on_in_the_order_in_which_they_began() {
    let [first, second] = [3, 7].map(|factor| FaultKind::Slow { factor });
    let for_ever = |at, kind| Fault { lasts: None, ..fault(at, kind, 0) };
    let orders = orders(&[for_ever(120, second), for_ever(100, first), fault(150, Kill, 50)]);
    assert_eq!(orders, [(100, first, true), (120, second, true), (200, first, true), (200, second, true)]);
}

#[test]
fn a_fault_waits_until_another_of_its_kind_is_over() {
    let orders = orders(&[fault(100, Pause, 200), fault(200, Pause, 200)]);
    assert_eq!(orders, [(100, Pause, true), (300, Pause, false), (300, Pause, true), (500, Pause, false)]);
}

#[test]
fn a_dead_replica_is_not_told_that_a_fault_ended() {
    assert_eq!(orders(&[fault(100, Partition, 50), fault(110, Kill, 100)]), [(100, Partition, true)]);
}
