//! Tests of the schedule of faults.

use std::time::Duration;

use super::*;
use crate::spec::Spec;

/// Three replicas that record their orders. The first one leads.
#[derive(Default)]
struct Told {
    delivered: [u64; 3],
    orders: Vec<(usize, Order)>,
}

impl FaultTarget for Told {
    fn replicas(&self) -> usize {
        self.delivered.len()
    }

    fn leader(&self) -> Option<usize> {
        Some(0)
    }

    fn status(&self, index: usize) -> Option<ReplicaStatus> {
        Some(ReplicaStatus { delivered: self.delivered[index], ..ReplicaStatus::default() })
    }

    fn kill(&mut self, _: usize) -> Result<(), DriveError> {
        Ok(())
    }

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
const CUT_OFF: Order = Order::Fault { kind: FaultKind::Partition, on: true };

/// Returns a fault of replica 1 that begins at `at` and lasts `lasts` milliseconds.
fn fault(at: u64, kind: FaultKind, lasts: u64) -> Fault {
    Fault::new(Duration::from_millis(at), kind).on(Target::Id(1)).lasting(Duration::from_millis(lasts))
}

fn plan(faults: &[Fault]) -> FaultPlan {
    let spec = Spec::parse("name = 'plan'", "plan.toml", &[]).expect("a valid config");
    FaultPlan::new(faults, &spec.points()[0], Window { from: Nanos(0), until: Nanos(10_000 * MS) }, 1)
}

#[test]
fn who_is_back_lacks_what_it_had_not_and_not_what_its_log_holds() {
    let mut plan = plan(&[fault(100, FaultKind::Kill, 50)]);
    let mut told = Told { delivered: [1000; 3], ..Told::default() };
    for (at, delivered) in [(100, [1000, 1000, 990]), (150, [1040, 1000, 1030])] {
        told.delivered = delivered;
        plan.turn(Nanos(at * MS), &mut told).expect("nothing fails");
    }
    for (at, delivered) in [(160, [1050, 0, 1040]), (170, [1060, 700, 1050]), (180, [1070, 1065, 1070])] {
        told.delivered = delivered;
        plan.turn(Nanos(at * MS), &mut told).expect("nothing fails");
    }
    let (_, done) = plan.into_done().remove(0);
    let lags: Vec<_> = done.samples.iter().map(|sample| sample.lag).collect();
    assert_eq!(lags, [40, 50, 60, 5]);
}

#[test]
fn what_else_is_done_to_a_replica_goes_on_when_it_is_back() {
    let faults = [
        fault(100, FaultKind::Partition, 300),
        fault(110, FaultKind::Slow { factor: 7 }, 20),
        fault(150, FaultKind::Kill, 50),
    ];
    let (mut plan, mut told) = (plan(&faults), Told::default());
    let mut told_at = |at: u64| {
        plan.turn(Nanos(at * MS), &mut told).expect("nothing fails");
        let orders = std::mem::take(&mut told.orders).into_iter();
        orders.filter(|(_, order)| !matches!(order, Order::CatchUp { .. })).collect::<Vec<_>>()
    };
    assert_eq!(told_at(100), [(1, CUT_OFF)]);
    assert_eq!(told_at(110), [(1, Order::Fault { kind: FaultKind::Slow { factor: 7 }, on: true })]);
    assert_eq!(told_at(130), [(1, Order::Fault { kind: FaultKind::Slow { factor: 7 }, on: false })]);
    assert_eq!(told_at(150), []);
    assert_eq!(told_at(200), [(1, CUT_OFF)], "it is as cut off as before");
    assert_eq!(told_at(400), [(1, Order::Fault { kind: FaultKind::Partition, on: false })]);
}

/// The configuration lists the later fault first.
#[test]
fn two_of_a_kind_go_on_in_the_order_in_which_they_began() {
    let slow = |at, factor| Fault { lasts: None, ..fault(at, FaultKind::Slow { factor }, 0) };
    let (mut plan, mut told) = (plan(&[slow(120, 7), slow(100, 3), fault(150, FaultKind::Kill, 50)]), Told::default());
    for at in [100, 120, 150] {
        plan.turn(Nanos(at * MS), &mut told).expect("nothing fails");
    }
    let as_told = std::mem::take(&mut told.orders);
    assert_eq!(
        as_told,
        [
            (1, Order::Fault { kind: FaultKind::Slow { factor: 3 }, on: true }),
            (1, Order::Fault { kind: FaultKind::Slow { factor: 7 }, on: true })
        ]
    );
    plan.turn(Nanos(200 * MS), &mut told).expect("nothing fails");
    told.orders.retain(|(_, order)| !matches!(order, Order::CatchUp { .. }));
    assert_eq!(told.orders, as_told);
}

#[test]
fn a_fault_waits_until_another_of_its_kind_is_over() {
    let faults = [fault(100, FaultKind::Pause, 200), fault(200, FaultKind::Pause, 200)];
    let (mut plan, mut told) = (plan(&faults), Told::default());
    let mut told_at = |at: u64| {
        plan.turn(Nanos(at * MS), &mut told).expect("nothing fails");
        let orders = std::mem::take(&mut told.orders).into_iter().map(|(_, order)| order);
        orders.filter(|order| !matches!(order, Order::CatchUp { .. })).collect::<Vec<_>>()
    };
    let [on, off] = [true, false].map(|on| Order::Fault { kind: FaultKind::Pause, on });
    let orders = [100, 200, 300, 400, 500].map(&mut told_at);
    assert_eq!(orders, [vec![on], vec![], vec![off, on], vec![], vec![off]]);
}

#[test]
fn what_ends_while_a_replica_is_dead_is_not_told_to_it() {
    let faults = [fault(100, FaultKind::Partition, 50), fault(110, FaultKind::Kill, 100)];
    let (mut plan, mut told) = (plan(&faults), Told::default());
    for at in [100, 110, 150, 210, 300] {
        plan.turn(Nanos(at * MS), &mut told).expect("nothing fails");
    }
    let catches_up = |order: &Order| matches!(order, Order::CatchUp { .. });
    let orders: Vec<_> = told.orders.into_iter().map(|(_, order)| order).collect();
    assert_eq!(orders[0], CUT_OFF);
    assert!(orders[1..].iter().all(catches_up) && orders.len() <= 2, "{orders:?}");
}
