//! The keys of a fault, and the typed faults that their values stand for.

use std::time::Duration;

use crate::fault_kinds::{Fault, FaultKey, FaultKind, FaultName, FaultValues, Nodes, RestartOrder, Target};
use crate::spec::keys;
use crate::spec::keys::key::{self, DAY, HOUR, Key, MINUTE};
use crate::spec::keys::value::{Kind, Value};
use crate::spec::parsing::error::Complaint;
use crate::spec::parsing::tables::{List, Row, keys_of_list};
use crate::spec::settings::point::Point;

/// Some systems commit to a new version only after its last member is back. etcd checks for that every four seconds.
const ROLLBACK_DELAY: Duration = Duration::from_secs(10);

/// A `[[faults]]` table at one point, with one value for each key.
pub(super) struct Setting<'a> {
    pub(super) row: &'a Row,
    pub(super) point: &'a Point,
}

impl Setting<'_> {
    /// Lists the fault once for each time that it occurs, and a rolling restart once for each of its steps.
    pub(super) fn faults(&self) -> impl Iterator<Item = Fault> + use<> {
        let fault = self.first();
        let (every, times) = self.repeats();
        let replicas = self.point.cluster.replicas as u32;
        let passes = if self.row.get(&ROLLBACK) == Some(true) { 2 } else { 1 };
        (0..if fault.kind.is_rolling() { passes * replicas } else { times }).map(move |nth| {
            let mut fault = Fault { at: fault.at + every * nth, ..fault };
            if let FaultKind::RollingRestart { is_rollback, wait, .. } = &mut fault.kind {
                *is_rollback = nth >= replicas;
                if nth == replicas {
                    *wait = ROLLBACK_DELAY.max(*wait);
                }
            }
            fault
        })
    }

    pub(super) fn value(&self, key: &Key) -> Option<&Value> {
        self.row.value(key)
    }

    pub(super) fn name(&self) -> FaultName {
        self.value(&KIND).expect("it was checked").get()
    }

    pub(super) fn first(&self) -> Fault {
        let info = self.name().info();
        let target = if info.has_key(FaultKey::Ends) {
            self.nodes(&FROM)
        } else if info.takes_target() {
            self.nodes(&TARGET)
        } else if info.has_key(FaultKey::Steps) {
            Target::Several(Nodes::Replicas)
        } else {
            Target::Several(Nodes::Clients)
        };
        let lasts_until_served = self.value(&FOR) == Some(&Value::Auto);
        let lasts = if lasts_until_served { Some(MIN_AUTO_LENGTH) } else { self.row.get(&FOR) };
        let lasts = lasts.or(info.has_key(FaultKey::Steps).then_some(Duration::ZERO));
        Fault { at: self.row.get(&AT).expect("it was checked"), kind: self.kind(), target, lasts, lasts_until_served }
    }

    fn kind(&self) -> FaultKind {
        (self.name().info().build)(&FaultValues {
            extra: self.row.get(&EXTRA).unwrap_or_default(),
            factor: self.factor(),
            ramp: self.row.get(&RAMP).unwrap_or_default(),
            loss: self.row.get(&LOSS).unwrap_or_default(),
            to: self.nodes(&TO),
            one_way: self.row.get(&ONE_WAY).unwrap_or_default(),
            replicas: self.targeted_voters().or(self.row.get(&REPLICAS)),
            joint: self.row.get(&JOINT).unwrap_or_default(),
            grace: self.row.get(&GRACE).unwrap_or(USUAL_GRACE),
            order: self.row.get(&ORDER).unwrap_or(RestartOrder::LeaderLast),
            wait: self.row.get(&BETWEEN).unwrap_or(USUAL_WAIT),
        })
    }

    pub(super) fn factor(&self) -> f64 {
        self.row.get(&FACTOR).unwrap_or(1.0)
    }

    /// Returns the interval between occurrences, and their number.
    pub(super) fn repeats(&self) -> (Duration, u32) {
        let every = self.value(&EVERY).map(Value::duration).unwrap_or_default();
        (every, self.row.get(&TIMES).unwrap_or(1))
    }
}

/// The key to point at, and the complaint about it.
pub(super) type Wrong = (&'static Key, Complaint);

pub(in crate::spec) static LIST: List = List {
    name: "faults",
    one: "a fault",
    about: "the faults that are injected while the cluster is measured",
    keys: KEYS,
    required: &[&AT, &KIND],
    assumed: &[],
};

pub(super) const LEADER: &str = "leader";
pub(super) const FOLLOWER: &str = "follower";
pub(super) const CLIENT: &str = "client";
pub(super) const CLIENTS: &str = "clients";
pub(super) const EVERY_REPLICA: &str = "replicas";
pub(super) const ANY: &str = "any";
const END: Kind = Kind::Target(&[LEADER, FOLLOWER, EVERY_REPLICA, CLIENTS, ANY]);

/// The least that a fault with `for = "auto"` lasts.
const MIN_AUTO_LENGTH: Duration = Duration::from_millis(200);
/// Kubernetes' default.
const USUAL_GRACE: Duration = Duration::from_secs(30);
const USUAL_WAIT: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

keys_of_list! { "faults":
    CASE = key("case", Kind::Label { max: 32 }, "chained",
        "the name of the case that the fault belongs to; the cases make an axis");
    AT = axis("at", key::duration(Duration::ZERO, DAY), "5s",
        "the time of the fault, from the start of the measured window");
    KIND = axis("kind", Kind::Choice(FaultName::CHOICES), "kill",
        "the kind of fault");
    TARGET = axis("target", Kind::Target(&[LEADER, FOLLOWER, ANY, CLIENT]), LEADER,
        "the replicas that the fault hits, or the first client");
    FROM = axis("from", END, ANY,
        "one end of the links");
    TO = axis("to", END, ANY,
        "the other end of the links");
    ONE_WAY = axis("one_way", Kind::Switch, "true",
        "true to leave the direction from `to` back to `from` intact");
    FOR = axis_or_auto("for", key::duration(MILLISECOND, DAY), "3s",
        "the duration, after which the fault is undone; auto undoes it once the cluster serves again without its target");
    EXTRA = axis("extra", key::duration(Duration::from_micros(1), MINUTE), "10ms",
        "additional delay of a disk or a link");
    FACTOR = axis("factor", Kind::Number { min: 0.001, max: 1000.0 }, "10",
        "the factor by which a node gets slower, or the rate of commands changes");
    RAMP = axis("ramp", key::duration(Duration::ZERO, DAY), "2s",
        "the time that the load takes to reach its new rate");
    LOSS = axis("loss", keys::LOSS.kind, "0.05",
        "the share of packets that links lose");
    REPLICAS = axis("replicas", key::count(1, 62), "2",
        "replicas on the target's side of a network partition (by default the largest minority), or to add, remove or \
         replace (by default one)");
    JOINT = axis("joint", Kind::Switch, "true",
        "change all voters at once, by joint consensus, instead of one at a time");
    GRACE = axis("grace", key::duration(MILLISECOND, HOUR), "30s",
        "the time that a stopped replica has to exit, after which it is killed; by default 30s");
    ORDER = axis("order", Kind::Choice(RestartOrder::CHOICES), "leader-last",
        "the order of a rolling restart; by default leader-last");
    BETWEEN = axis("between", key::duration(Duration::ZERO, HOUR), "1s",
        "the time from the recovery of one replica to the stop of the next; by default 1s");
    ROLLBACK = axis("rollback", Kind::Switch, "true",
        "true to restart each replica a second time, with the build that it had before; that begins 10 s after the upgrade, or `between` if that is longer");
    EVERY = axis("every", key::duration(MILLISECOND, DAY), "5s",
        "the interval between repetitions, from start to start");
    TIMES = axis("times", key::count(2, 1000), "3",
        "the number of repetitions");
}
