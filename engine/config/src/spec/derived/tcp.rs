//! `cluster.transport = "tcp"`: over `io_uring` where this machine gives out rings, and over tokio elsewhere.
//!
//! Over several hosts, those decide once they are connected.
//!
//! Points store the transport actually used, so results never say `tcp`, and runs over different transports do not compare.

use std::borrow::Cow;
use std::collections::BTreeMap;

use parking_lot::Mutex;
use quorumbench_transports::uring;

use crate::spec::keys;
use crate::spec::keys::value::Value;
use crate::spec::settings::names::{TCP, TransportName};

/// Returns the settings (parallel to the table) with `tcp` replaced by the transport it stands for, without duplicates.
pub(in crate::spec) fn settled(settings: &[Vec<Value>]) -> Cow<'_, [Vec<Value>]> {
    if !is_among(&settings[keys::position(&keys::TRANSPORT)]) {
        return settings.into();
    }
    settled_as(settings, transport(settings, || missing(settings).is_none())).into()
}

/// Returns the settings with `tcp` replaced by `transport`, without duplicates.
pub(in crate::spec) fn settled_as(settings: &[Vec<Value>], transport: TransportName) -> Vec<Vec<Value>> {
    let (place, transport) = (keys::position(&keys::TRANSPORT), Value::Choice(transport.name()));
    let mut settled = settings.to_vec();
    settled[place].clear();
    for value in &settings[place] {
        let value = if *value == Value::Choice(TCP.name) { &transport } else { value };
        if !settled[place].contains(value) {
            settled[place].push(value.clone());
        }
    }
    settled
}

/// Returns whether a config lists `tcp`.
pub(in crate::spec) fn is_among(transports: &[Value]) -> bool {
    transports.contains(&Value::Choice(TCP.name))
}

/// Explains why this user cannot have a ring for each node of the largest cluster; probes once for each size.
pub(in crate::spec) fn missing(settings: &[Vec<Value>]) -> Option<String> {
    static MISSING: Mutex<BTreeMap<[usize; 2], Option<String>>> = Mutex::new(BTreeMap::new());
    let most = |key| settings[keys::position(key)].iter().filter_map(Value::get::<Option<usize>>).max().unwrap_or(1);
    let size = [most(&keys::REPLICAS).max(most(&keys::HOSTS)), most(&keys::CLIENTS)];
    let look = || uring::probe_mesh(size[0], size[1]).err().map(|error| error.to_string());
    MISSING.lock().entry(size).or_insert_with(look).clone()
}

/// Resolves `tcp`. A config that sets an option which only `io_uring` has gets `io_uring`, available or not.
pub(in crate::spec) fn transport(settings: &[Vec<Value>], has_rings: impl FnOnce() -> bool) -> TransportName {
    let key = &keys::ZERO_COPY_THRESHOLD;
    let needs_ring = key.default_value().is_some_and(|default| settings[keys::position(key)] != [default]);
    if needs_ring || has_rings() { TransportName::Uring } else { TransportName::TokioTcp }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::{Point, Spec};

    fn transports(set: &[&str]) -> Vec<TransportName> {
        let set: Vec<_> = set.iter().map(ToString::to_string).collect();
        let spec = Spec::parse("name = 'x'", "x.toml", &set).unwrap_or_else(|error| panic!("{error}"));
        spec.points().iter().map(|point| point.cluster.transport).collect()
    }

    #[test]
    fn tcp_is_what_this_machine_has_and_never_twice() {
        let here = if uring::probe().is_ok() { TransportName::Uring } else { TransportName::TokioTcp };
        assert_eq!(transports(&[]), [here]);
        let all = transports(&["transport=[mem,tcp,uring,tokio-tcp]"]);
        let others = [TransportName::Uring, TransportName::TokioTcp].into_iter().filter(|&each| each != here);
        assert_eq!(all, [TransportName::Mem, here].into_iter().chain(others).collect::<Vec<_>>());
    }

    #[test]
    fn other_hosts_decide_for_the_points_that_were_chosen() {
        let spec = Spec::parse("name = 'x'", "x.toml", &["transport=[quic,tcp]".into(), "replicas=[3,5]".into()]);
        let spec = spec.expect("a config");
        let is_chosen = |point: &&Point| point.cluster.replicas == 5 && point.cluster.transport.is_tcp();
        let chosen = spec.points().iter().position(|point| is_chosen(&point)).expect("a point");
        for (has_rings, transport) in [(true, TransportName::Uring), (false, TransportName::TokioTcp)] {
            let there = spec.clone().only(&[chosen]).with_rings(has_rings);
            let points: Vec<_> =
                there.points().iter().map(|point| (point.cluster.transport, point.cluster.replicas)).collect();
            assert_eq!((points, there.chosen()), (vec![(transport, 5)], Some(&[chosen][..])));
            assert_eq!(there.resolved()["cluster"]["transport"][1], transport.name(), "a resumed run has it too");
        }
    }

    #[test]
    fn a_key_of_uring_selects_uring() {
        assert_eq!(transports(&["zero_copy_threshold=16KiB"]), [TransportName::Uring]);
    }
}
