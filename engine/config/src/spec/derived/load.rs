//! Properties of a point's load that follow from several keys, and loads that are refused.

use quorumbench_node::load::preload::Preload;
use quorumbench_node::load::stubs::STUB_BYTES;
use quorumbench_node::settings::{OnConflict, OperationKind};

use crate::spec::checks::conflict::Conflict;
use crate::spec::keys::key::Key;
use crate::spec::keys::{
    CAS, INSERTS, MACHINE, ON_CONFLICT, ON_REJECTION, PAYLOAD, POLICY, PRELOAD, PRELOAD_LIMIT, PROTOCOL, READS, RMW,
    YCSB,
};
use crate::spec::settings::names::{MachineName, PreloadName};
use crate::spec::settings::point::Point;
use crate::spec::settings::shedding::{OnRejection, Policy};
use crate::text::joined;

impl Point {
    /// Returns the share of commands that begin with a read.
    pub fn read_share(&self) -> f64 {
        self.load.reads + self.load.rmw
    }

    /// Returns whether the load has only reads and writes of one size.
    pub fn has_plain_operations(&self) -> bool {
        let is_plain = |kind| matches!(kind, OperationKind::Read | OperationKind::Write);
        self.shares().kinds().all(is_plain) && self.load.payloads.is_none()
    }

    pub fn limits_load(&self) -> bool {
        self.get::<Policy>(&POLICY) != Policy::None
    }

    /// Returns whether the commands fail that a leader turns away.
    pub fn sheds(&self) -> bool {
        self.limits_load() && self.get::<OnRejection>(&ON_REJECTION) == OnRejection::Fail
    }

    /// Returns whether the keys are written before the load begins.
    pub fn preloads(&self) -> bool {
        match self.load.preload {
            PreloadName::Auto => self.read_share() + self.load.cas > 0.0,
            PreloadName::On => true,
            PreloadName::Off => false,
        }
    }

    /// Returns the number of keys that are written before the load begins: the first ones. A system gets all, or fails.
    pub fn preloaded_keys(&self) -> u64 {
        let fit = (self.load.preload_limit.unwrap_or(MAX_PRELOAD_BYTES) / self.bytes_per_preloaded_key()) as u64;
        match () {
            () if !self.preloads() => 0,
            () if !self.cluster.protocol.info().preloads_replicas => self.load.keys.count(),
            () => self.load.keys.count().min(fit),
        }
    }

    /// Returns the writes before the load; `None` for a store that begins empty.
    pub fn preload(&self) -> Option<Preload> {
        let keys = self.preloaded_keys();
        (keys > 0).then(|| Preload {
            keys,
            payloads: self.payloads(),
            groups: self.cluster.groups,
            has_stubs: self.has_stub_values,
        })
    }

    /// Estimates the memory of a key and its value in all replicas that have it.
    pub fn bytes_per_preloaded_key(&self) -> usize {
        self.holders() * (ENTRY_BYTES + self.stored_value_bytes())
    }

    /// Returns the mean memory of a value in a replica.
    pub fn stored_value_bytes(&self) -> usize {
        if self.has_stub_values { STUB_BYTES } else { self.payloads().mean() }
    }

    /// Returns the number of replicas that have a key.
    pub fn holders(&self) -> usize {
        if self.is_sharded() { self.copies() } else { self.cluster.replicas }
    }
}

/// Refuses shares beyond the whole, and operations that the machine or the protocol lacks.
pub(in crate::spec) fn conflict(point: &Point) -> Option<Conflict> {
    let protocol = point.cluster.protocol;
    let refused =
        |keys: [&'static Key; 2], message: String, help: &str| Some(Conflict { keys, message, help: help.into() });
    let swapper = [&CAS, &RMW, &YCSB].into_iter().find(|key| is_set(point, key)).unwrap_or(&CAS);
    let remedy = if point.shares().of(OperationKind::Cas) > 0.0 {
        format!("leave {CAS} out")
    } else {
        format!("set {ON_CONFLICT} to \"{}\"", OnConflict::Overwrite)
    };
    let has_versions = !protocol.merges() && protocol.info().system.is_none_or(|nic| nic.has_versions);
    let has_values = matches!(point.cluster.machine, MachineName::Null | MachineName::Kv);
    match () {
        () if point.shares().exceed_one() => {
            let set: Vec<_> = [&READS, &INSERTS, &CAS, &RMW].into_iter().filter(|key| is_set(point, key)).collect();
            let names: Vec<_> =
                set.iter().filter_map(|key| Some(format!("{key} {}", point.coordinate(key)?))).collect();
            let message = format!("{} add up to more than 1", joined(&names, "and"));
            refused([set[set.len() - 1], set[0]], message, "they are shares of all commands, and writes are the rest")
        }
        () if point.swaps() && !has_versions => {
            let message = format!("{swapper} with {PROTOCOL} \"{protocol}\", which has no compare-and-swap");
            refused([swapper, &PROTOCOL], message, &remedy)
        }
        () if point.swaps() && point.payloads().smallest() < size_of::<u64>() => {
            let message = format!("{swapper} with a {PAYLOAD} below 8B: a value's first 8 bytes are its version");
            refused([&PAYLOAD, swapper], message, "make each value at least \"8B\"")
        }
        () if point.load.payloads.is_some() && !has_values => {
            let message =
                format!("a mix in {PAYLOAD} with {MACHINE} \"{}\", which has no values", point.cluster.machine);
            refused([&PAYLOAD, &MACHINE], message, "leave it out")
        }
        () => None,
    }
}

/// Refuses a rule for conflicts if no point has a read-modify-write, and a limit of preloading if none preloads.
pub(in crate::spec) fn idle<'a>(points: &(impl Iterator<Item = &'a Point> + Clone)) -> Option<Conflict> {
    let any = |test: fn(&Point) -> bool| points.clone().any(test);
    if any(|point| is_set(point, &ON_CONFLICT)) && !any(|point| point.load.rmw > 0.0) {
        return Some(Conflict {
            keys: [&ON_CONFLICT, &RMW],
            message: format!("{ON_CONFLICT} does nothing without read-modify-writes"),
            help: format!("leave it out, or set {RMW} to more than 0"),
        });
    }
    (any(|point| point.load.preload_limit.is_some()) && !any(Point::preloads)).then(|| Conflict {
        keys: [&PRELOAD_LIMIT, &PRELOAD],
        message: format!("{PRELOAD_LIMIT} does nothing where no keys are preloaded"),
        help: format!("leave it out, or set {PRELOAD} to \"{}\"", PreloadName::On),
    })
}

fn is_set(point: &Point, key: &Key) -> bool {
    point.coordinate(key).is_some_and(|value| Some(value) != key.default_value().as_ref())
}

/// The most that all replicas together hold before the load, unless `load.preload_limit` is set.
const MAX_PRELOAD_BYTES: usize = 4 << 30;
/// The memory of a key in a replica, besides its value.
const ENTRY_BYTES: usize = 40;
