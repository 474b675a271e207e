//! The keys of a config that names a workload of YCSB: those that the workload decides, and the defaults that suit it.
//!
//! A workload decides `load.payload`, `keys`, `reads`, `inserts`, `cas` and `rmw`, and makes `kv` the default state
//! machine. A record has `fieldcount` times `fieldlength` bytes.

use crate::spec::checks::conflict::Conflict;
use crate::spec::keys::key::{Draft, Key};
use crate::spec::keys::rules::listed;
use crate::spec::keys::value::Value;
use crate::spec::keys::{self, CAS, INSERTS, KEYS, MACHINE, MODE, PAYLOAD, PROTOCOL, READS, RMW, YCSB};
use crate::spec::parsing::ycsb::YcsbWorkload;
use crate::spec::settings::names::{MachineName, ReadsMode};
use crate::spec::settings::protocol::ProtocolName;
use crate::text::joined;

static DECIDED: [&Key; 6] = [&PAYLOAD, &READS, &INSERTS, &CAS, &RMW, &KEYS];

/// Sets a key that the draft's workload decides. Returns `false` for other keys, and without a workload.
pub(in crate::spec) fn decide(draft: &mut Draft, key: &Key) -> bool {
    let is = |other: &Key| other.coordinate == key.coordinate;
    let Some(value) = draft.point.coordinate(&YCSB).filter(|_| DECIDED.into_iter().any(is)) else { return false };
    let Some(workload) = workload(value) else { return false };
    let [reads, _, inserts, rmw] = workload.shares();
    let value = match () {
        () if is(&PAYLOAD) => Value::Size(workload.record_bytes()),
        () if is(&KEYS) => Value::Keys(workload.keys()),
        () if is(&READS) => Value::Number(reads),
        () if is(&INSERTS) => Value::Number(inserts),
        () if is(&RMW) => Value::Number(rmw),
        () => Value::Number(0.0),
    };
    key.apply(draft, &value);
    true
}

/// Returns whether some point has a workload.
pub(in crate::spec) fn is_named(settings: &[Vec<Value>]) -> bool {
    settings[keys::position(&YCSB)] != [Value::Off]
}

/// Gives the config a machine with keys, and resets the keys that all its workloads decide. Returns notes on both.
///
/// # Errors
/// A key that is set beside the workload would be ignored. Only an override of the workload passes over the file's keys.
pub(in crate::spec) fn assume(
    settings: &mut [Vec<Value>],
    is_given: impl Fn(&Key) -> bool,
    is_overridden: impl Fn(&Key) -> bool,
) -> Result<Vec<String>, Conflict> {
    if !is_named(settings) {
        return Ok(Vec::new());
    }
    if !is_given(&MACHINE) {
        settings[keys::position(&MACHINE)] = vec![Value::Choice(MachineName::Kv.name())];
    }
    let workloads = settings[keys::position(&YCSB)].clone();
    let mut notes = vec![UNLIKE_YCSB.to_owned()];
    let mut passed_over = Vec::new();
    for key in DECIDED.into_iter().filter(|_| !workloads.contains(&Value::Off)) {
        let default = Vec::from_iter(key.default_value());
        if std::mem::replace(&mut settings[keys::position(key)], default.clone()) == default || !is_given(key) {
            continue;
        }
        if is_overridden(key) || !is_overridden(&YCSB) {
            return Err(Conflict {
                keys: [key, &YCSB],
                message: format!("{key} does nothing with {YCSB} {}, which decides it", listed(&workloads)),
                help: "leave it out, and give the workload a property, as in \"workloada recordcount=100000\"".into(),
            });
        }
        passed_over.push(key.to_string());
    }
    notes.extend((!passed_over.is_empty()).then(|| format!("{YCSB} decides {}", joined(&passed_over, "and"))));
    Ok(notes)
}

/// Drops the file's ways of reading that the protocols of an override lack, if others remain. Returns a note then.
pub(in crate::spec) fn pass_over_modes(
    settings: &mut [Vec<Value>],
    is_overridden: impl Fn(&Key) -> bool,
) -> Option<String> {
    let protocols: Vec<ProtocolName> = settings[keys::position(&PROTOCOL)].iter().map(Value::get).collect();
    let is_had = |value: &Value| match value.get() {
        ReadsMode::Log => protocols.iter().all(|protocol| protocol.info().reports_log),
        mode => protocols.iter().all(|&protocol| mode.is_had_by(protocol) && !protocol.is_coordinated()),
    };
    let (kept, lacking): (Vec<_>, Vec<_>) = settings[keys::position(&MODE)].iter().cloned().partition(is_had);
    if !is_named(settings) || !is_overridden(&PROTOCOL) || is_overridden(&MODE) || kept.is_empty() || lacking.is_empty()
    {
        return None;
    }
    settings[keys::position(&MODE)] = kept;
    Some(format!("{MODE} {} is ignored, because not every protocol of the override supports it", listed(&lacking)))
}

fn workload(value: &Value) -> Option<YcsbWorkload> {
    let Value::Label(text) = value else { return None };
    let (name, further) = YcsbWorkload::split(text);
    YcsbWorkload::parse(&YcsbWorkload::built_in(name)?, further).ok()
}

const UNLIKE_YCSB: &str =
    "unlike in YCSB, `run.duration` ends a point, and a record is one value: an update writes all its fields";
