//! `cluster.transport = "tcp"`: over `io_uring` where this machine gives out rings, and over tokio elsewhere.
//!
//! Points store the transport actually used, so results never say `tcp`, and runs over different transports do not compare.

use std::borrow::Cow;
use std::collections::BTreeMap;

use parking_lot::Mutex;
use quorumbench_transports::uring;

use super::keys;
use super::names::{TCP, TransportName};
use super::value::Value;

/// Returns the settings (parallel to the table) with `tcp` replaced by the transport it stands for, without duplicates.
pub(super) fn settled(settings: &[Vec<Value>]) -> Cow<'_, [Vec<Value>]> {
    let place = keys::position(&keys::TRANSPORT);
    if !is_among(&settings[place]) {
        return settings.into();
    }
    let transport = Value::Choice(transport(settings).name());
    let mut settled = settings.to_vec();
    settled[place].clear();
    for value in &settings[place] {
        let value = if *value == Value::Choice(TCP.name) { &transport } else { value };
        if !settled[place].contains(value) {
            settled[place].push(value.clone());
        }
    }
    settled.into()
}

/// Returns whether a config lists `tcp`.
pub(super) fn is_among(transports: &[Value]) -> bool {
    transports.contains(&Value::Choice(TCP.name))
}

/// Explains why this user cannot have a ring for each node of the largest cluster; probes once for each size.
pub(super) fn missing(settings: &[Vec<Value>]) -> Option<String> {
    static MISSING: Mutex<BTreeMap<[usize; 2], Option<String>>> = Mutex::new(BTreeMap::new());
    let most = |key| settings[keys::position(key)].iter().map(Value::count).max().unwrap_or_default();
    let size = [most(&keys::REPLICAS).max(most(&keys::HOSTS)), most(&keys::CLIENTS)];
    let look = || uring::probe_mesh(size[0], size[1]).err().map(|error| error.to_string());
    MISSING.lock().entry(size).or_insert_with(look).clone()
}

/// Resolves `tcp`. A config that sets an option which only `io_uring` has gets `io_uring`, available or not.
fn transport(settings: &[Vec<Value>]) -> TransportName {
    let key = &keys::ZERO_COPY_THRESHOLD;
    let needs_ring = key.default_value().is_some_and(|default| settings[keys::position(key)] != [default]);
    if needs_ring || missing(settings).is_none() { TransportName::Uring } else { TransportName::TokioTcp }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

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
    fn a_key_of_uring_selects_uring() {
        assert_eq!(transports(&["zero_copy_threshold=16KiB"]), [TransportName::Uring]);
    }
}
