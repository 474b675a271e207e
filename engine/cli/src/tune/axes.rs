//! The values with which the search of each key begins, and the current one among them.

use quorumbench_analysis::amount;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Key, Kind, Spec, Value, sets_key};

use super::grid::grid;

/// Most combinations in a search for the lowest value of a key.
pub(super) const MAX_ORDERED: usize = 4096;
/// Highest value of that key that is tried, unless the config has a higher one.
const MAX_LOWERED: u64 = 32;

/// Returns the values to try for a key with the single value `usual`. A key that `is_lowered` gets every whole number.
pub(super) fn values_around(
    key: &'static Key,
    usual: &Value,
    spec: &Spec,
    is_lowered: bool,
) -> Result<Vec<Value>, String> {
    Ok(match key.kind {
        Kind::Count { min, max } if is_lowered => {
            let own = if let Value::Count(own) = *usual { own } else { min };
            (min.max(own.min(1))..=max.min(own.max(MAX_LOWERED))).take(MAX_ORDERED + 1).map(Value::Count).collect()
        }
        Kind::Quorum { .. } => quorum_sizes(usual, spec.points()[0].voters() as u64),
        _ => grid(key, usual).map_err(|why| format!("{key} {why}"))?,
    })
}

/// Returns the listed values and the `usual` one, sorted, because each run's seed depends on its place in the search.
pub(super) fn sorted_list(listed: &[Value], usual: Option<&Value>) -> Vec<Value> {
    let mut values = listed.to_vec();
    values.extend(usual.filter(|usual| !listed.contains(usual)).cloned());
    values.shared_sort_by_cached_key(|value| (amount(&value.to_string()).map(f64::to_bits), value.to_string()));
    values
}

/// Returns the single value that the config or an earlier override gives a key which has a list.
/// The search treats this value as the current setting, and tries it too. If the list is in the config itself, there is
/// no current setting, and the best finalist is recommended.
pub(super) fn value_before_list(key: &Key, text: &str, file: &str, overrides: &[String]) -> Option<Value> {
    let mut earlier = (0..overrides.len()).rev().filter_map(|count| Spec::parse(text, file, &overrides[..count]).ok());
    let spec = earlier.find(|spec| !spec.is_list(key))?;
    let value = spec.values(key).first()?;
    (sets_key(text, key) || key.default_value().as_ref() != Some(value)).then(|| value.clone())
}

/// Returns all sizes of a quorum, with `usual` in the place of its number.
fn quorum_sizes(usual: &Value, voters: u64) -> Vec<Value> {
    let size =
        |size| if *usual == Value::Majority && size == voters / 2 + 1 { Value::Majority } else { Value::Count(size) };
    (1..=voters).map(size).collect()
}

/// Drops every other value of the longest axes, until there are few enough combinations. Defaults stay, and so do all named
/// values, because these have no order.
pub(super) fn thin(axes: &mut [(&'static Key, Vec<Value>, Value)], most: usize) {
    while axes.iter().map(|(_, values, _)| values.len()).product::<usize>() > most {
        let ordered = axes.iter_mut().filter(|(key, values, _)| {
            !matches!(key.kind, Kind::Choice(_) | Kind::Switch) && !key.takes_words && values.len() > 2
        });
        // If several axes are the longest, `max_by_key` returns the last.
        let Some((_, values, usual)) = ordered.max_by_key(|(_, values, _)| values.len()) else { return };
        let parity = values.iter().position(|value| value == usual).unwrap_or(0) % 2;
        *values = values.iter().skip(parity).step_by(2).cloned().collect();
    }
}
