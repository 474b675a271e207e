//! Faults as axes: lists of values in their tables, and cases. Also the overrides of both.
//!
//! A list in the first fault's `extra` makes the axis `fault_extra`, one in the second's `fault2_extra`. Faults with a `case`
//! are injected only at the points of that case.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use serde_json::Value as Json;

use super::setting::{CASE, KEYS, KIND, LIST, TARGET};
use crate::fault_kinds::FaultName;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::Value;
use crate::spec::parsing::error::{Complaint, Source, SpecError};
use crate::spec::parsing::tables::{Given, Row, Written};

/// The faults of some points: one value of each list, and one case.
#[derive(Clone, Debug, Default)]
pub(super) struct Scenario {
    pub(super) coordinates: Vec<(&'static str, Value)>,
    /// Each fault's index among all, and its values.
    pub(super) rows: Vec<(usize, Row)>,
}

/// Returns all scenarios, with later lists varying fastest; `None` for more than `most`.
pub(super) fn scenarios(rows: &[&Row], most: usize) -> Option<Vec<Scenario>> {
    let of_case = |case: Value| Scenario { coordinates: vec![(CASE.name, case)], rows: Vec::new() };
    let mut all: Vec<Scenario> = cases(rows).into_iter().map(of_case).collect();
    all.resize_with(all.len().max(1), Scenario::default);
    for (index, &row) in rows.iter().enumerate().filter(|(_, row)| !row.is_empty_case()) {
        let has_it = |scenario: &Scenario| row.value(&CASE).is_none_or(|case| scenario.coordinates[0].1 == *case);
        all.iter_mut()
            .filter(|scenario| has_it(scenario))
            .for_each(|scenario| scenario.rows.push((index, row.clone())));
        for (key, values) in row.entries().filter(|(_, values)| values.len() > 1) {
            let branch = |scenario: Scenario| {
                if !has_it(&scenario) {
                    return vec![scenario];
                }
                values.iter().map(|value| scenario.with(coordinate(index, key), key, value)).collect()
            };
            all = all.into_iter().flat_map(branch).take(most + 1).collect();
        }
    }
    (all.len() <= most).then_some(all)
}

impl Scenario {
    /// Returns a copy whose last fault has this value.
    fn with(&self, coordinate: &'static str, key: &Key, value: &Value) -> Self {
        let mut scenario = self.clone();
        scenario.coordinates.push((coordinate, value.clone()));
        if let Some((_, row)) = scenario.rows.last_mut() {
            row.set(key, vec![value.clone()]);
        }
        scenario
    }
}

/// Lists the axes with several values, by their names as coordinates.
pub(in crate::spec) fn varied(rows: &[Row]) -> Vec<&'static str> {
    let lists = rows.iter().enumerate().flat_map(|(index, row)| {
        row.entries().filter(|(_, values)| values.len() > 1).map(move |(key, _)| coordinate(index, key))
    });
    (cases(&Vec::from_iter(rows)).len() > 1).then_some(CASE.name).into_iter().chain(lists).collect()
}

/// Returns the values that a resolved spec lists for an axis of its faults; none for another axis.
pub fn fault_values<'a>(spec: &'a Json, axis: &str) -> Vec<&'a Json> {
    let Some((number, key)) = key_named(axis) else { return Vec::new() };
    let faults = spec[LIST.name].as_array().into_iter().flatten().zip(1..);
    let lists = faults
        .filter(|&(_, own)| number.is_none_or(|number| number == own))
        .filter_map(|(fault, _)| fault.get(key.name));
    lists.flat_map(|list| list.as_array().map_or(std::slice::from_ref(list), Vec::as_slice)).collect()
}

/// Returns the coordinate of the axis that a name stands for, whether a config has it or not.
pub(in crate::spec) fn axis_named(name: &str) -> Option<&'static str> {
    let (number, key) = key_named(name)?;
    Some(if key.name == CASE.name { CASE.name } else { coordinate(number.unwrap_or(1) - 1, key) })
}

/// Finds the key in `faults.2.extra`, `fault2_extra`, `faults.extra` or `extra`, with the fault's number if there is one.
pub(in crate::spec) fn key_named(name: &str) -> Option<(Option<usize>, &'static Key)> {
    let (number, last) = match (name.strip_prefix("faults."), name.strip_prefix("fault")) {
        (Some(rest), _) => rest.split_once('.').map_or((None, rest), |(number, last)| (Some(number), last)),
        (None, Some(rest)) => {
            rest.split_once('_').map(|(number, last)| (Some(if number.is_empty() { "1" } else { number }), last))?
        }
        (None, None) => (None, name),
    };
    let number = number.map(str::parse::<std::num::NonZeroUsize>).transpose().ok()?;
    Some((number.map(usize::from), KEYS.iter().copied().find(|key| key.name == last)?))
}

/// Applies an override. One without a number changes each fault that has the key, or the only fault.
pub(in crate::spec) fn set<'a>(faults: &mut Vec<Given<'a>>, written: &Written<'a>) -> Result<(), SpecError> {
    let Written { key, source, ref at, .. } = *written;
    let values = written.values()?;
    let (number, _) = key_named(name_of(source)).expect("it was found by this name");
    let refused = |complaint| Err(source.error_of(key, at, complaint));
    if key.name == CASE.name && number.is_none() {
        return choose_cases(faults, &values).or_else(refused);
    }
    let is_meant = |index: &usize| match number {
        Some(number) => number == index + 1,
        None => faults.len() == 1 || faults[*index].row.value(key).is_some(),
    };
    let meant: Vec<usize> =
        (0..faults.len()).filter(is_meant).filter(|&index| !faults[index].row.is_empty_case()).collect();
    if faults.is_empty() {
        return refused(
            Complaint::new("is a key of a fault, and the config has none").help("write a `[[faults]]` table"),
        );
    }
    if meant.is_empty() || meant.len() > 1 && values.len() > 1 {
        let complaint = Complaint::new(format!("needs the number of a fault, from 1 to {}", faults.len()));
        return refused(complaint.help(format!("for example `--set faults.1.{}=...`", key.name)));
    }
    meant.into_iter().for_each(|index| faults[index].set(written, values.clone()));
    Ok(())
}

/// Gives its default to each fault that takes a target and has none.
pub(in crate::spec) fn assume_targets(faults: &mut [Given<'_>]) {
    for Given { row, .. } in
        faults.iter_mut().filter(|fault| fault.row.value(&TARGET).is_none() && !fault.row.is_empty_case())
    {
        if row.values(&KIND).iter().all(|kind| kind.get::<FaultName>().info().takes_target()) {
            row.set(&TARGET, Vec::from_iter(TARGET.default_value()));
        }
    }
}

fn choose_cases(faults: &mut Vec<Given<'_>>, chosen: &[Value]) -> Result<(), Complaint> {
    let known = cases(&faults.iter().map(|fault| &fault.row).collect::<Vec<_>>());
    if let Some(unknown) = chosen.iter().find(|case| !known.contains(case)) {
        let names: Vec<String> = known.iter().map(Value::to_string).collect();
        let help = if names.is_empty() { "no fault has one".into() } else { format!("cases are {}", names.join(", ")) };
        return Err(Complaint::new(format!("cannot be {}", unknown.to_toml())).help(help));
    }
    faults.retain(|fault| fault.row.value(&CASE).is_none_or(|case| chosen.contains(case)));
    Ok(())
}

/// Lists the cases in the order of first mention.
fn cases(rows: &[&Row]) -> Vec<Value> {
    let mut seen = BTreeSet::new();
    rows.iter().filter_map(|row| row.value(&CASE)).filter(|case| seen.insert(case.to_string())).cloned().collect()
}

fn name_of<'a>(source: &Source<'a>) -> &'a str {
    source.text.split('=').next().unwrap_or_default().trim()
}

/// Returns the coordinate of a fault's key. Each is allocated once, and kept for as long as the program runs.
fn coordinate(index: usize, key: &Key) -> &'static str {
    static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let number = if index == 0 { String::new() } else { (index + 1).to_string() };
    let name = format!("fault{number}_{}", key.name);
    let mut names = NAMES.lock();
    let name = names.get(&*name).copied().unwrap_or_else(|| name.leak());
    names.insert(name);
    name
}
