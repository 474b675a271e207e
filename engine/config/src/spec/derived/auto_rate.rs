//! `load.rate = "auto"`: each point stands for a curve, until a run has found its rates.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value as Json};
use toml::de::DeTable;

use crate::spec::checks::conflict::Conflict;
use crate::spec::keys::key::{Draft, Key};
use crate::spec::keys::value::{AUTO, Value};
use crate::spec::keys::{OUTSTANDING, POLICY, PROTOCOL, RATE};
use crate::spec::settings::point::Point;

/// The rates of each curve, by its [identity](curve_id).
pub type CurveRates = BTreeMap<String, Vec<f64>>;

/// Returns a text that the axes of all points of a curve have in common.
pub fn curve_id(axes: &Map<String, Json>) -> String {
    let mut axes = axes.clone();
    axes.remove(RATE.coordinate);
    Json::Object(axes).to_string()
}

impl Point {
    /// Returns whether the rate is left to the run. The point then has the default rate.
    pub fn has_auto_rate(&self) -> bool {
        self.coordinate(&RATE) == Some(&Value::Auto)
    }

    pub fn curve_id(&self) -> String {
        curve_id(&self.axes())
    }
}

/// Returns each rate of any curve once, in rising order.
pub(in crate::spec) fn union(rates: &CurveRates) -> Vec<Value> {
    // The bits of a positive number are ordered like the number.
    let all: BTreeSet<u64> = rates.values().flatten().map(|rate| rate.to_bits()).collect();
    all.into_iter().map(|bits| Value::Number(f64::from_bits(bits))).collect()
}

/// Returns a config with the defaults in place of `auto` for the rate and for the commands outstanding, for releases that do not know it.
pub fn without_auto_load(config: &str) -> String {
    let mut text = config.to_owned();
    for key in LOAD_KEYS {
        let root = DeTable::parse(&text).ok();
        let value = root.as_ref().and_then(|root| root.get_ref().get(key.section)?.get_ref().get(key.name));
        let place = value.map(toml::Spanned::span).filter(|place| is_auto(&text[place.clone()]));
        drop(root);
        if let Some(place) = place {
            text.replace_range(place, key.start.or(key.default).unwrap_or_default());
        }
    }
    text
}

/// Returns whether an override sets the rate or the commands outstanding to `auto`.
pub fn sets_auto_load(set: &str) -> bool {
    let Some((name, value)) = set.split_once('=') else { return false };
    let is_named = |key: &Key| [key.name, &key.full()].iter().any(|known| name.trim().eq_ignore_ascii_case(known));
    LOAD_KEYS.into_iter().any(is_named) && is_auto(value)
}

/// Usual number of rates of a curve.
pub const USUAL_RATES: u32 = 10;

static LOAD_KEYS: [&Key; 2] = [&RATE, &OUTSTANDING];

fn is_auto(written: &str) -> bool {
    written.trim_matches(|letter: char| !letter.is_alphanumeric()).eq_ignore_ascii_case(AUTO)
}

/// Refuses curves that cannot be searched, and too many of them.
pub(in crate::spec) fn conflict(drafts: &[Draft]) -> Option<Conflict> {
    let mut curves = drafts.iter().map(|draft| &draft.point).filter(|point| point.has_auto_rate());
    let count = curves.clone().count();
    let too_many = || (count > MAX_CURVES).then(|| format!("{count} curves, of which it takes up to {MAX_CURVES}"));
    let why = curves.find_map(obstacle).or_else(too_many)?;
    Some(Conflict {
        keys: [&RATE, &PROTOCOL],
        message: format!("{RATE} \"auto\" with {why}"),
        help: "list the rates, such as `rate = [100, 500, 2_000]`".into(),
    })
}

fn obstacle(point: &Point) -> Option<String> {
    let protocol = point.cluster.protocol;
    if point.is_attached() {
        return Some(format!("your own {protocol} cluster, which it would overload on purpose"));
    } else if point.limits_load() {
        return Some(format!("{POLICY}, whose leader rejects the excess load"));
    }
    protocol
        .is_chain()
        .then(|| format!("{PROTOCOL} \"{protocol}\", whose responses come in bursts that look like overload"))
}

/// Most curves of a config. With the rates of all, they must not exceed the most points.
const MAX_CURVES: usize = 100;
