//! Values to try for a key, unless the config lists them.

use std::time::Duration;

use quorumbench_analysis::lists::bounds;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::keys::{SNAPSHOT_BYTES, SNAPSHOT_SLOTS};
use quorumbench_config::spec::{Key, Kind, MIN_AUTO_SNAPSHOT_BYTES, MIN_AUTO_SNAPSHOT_SLOTS, Value, duration_ns};

/// Returns the values to try, in order, with `base` among them: eight powers of two around `base`, half of them below it, as
/// far as the key allows. If `base` is zero, these are zero and powers of two above it; for a key with named values, all
/// names.
///
/// # Errors
/// Fails if the key's values have no such order. The text says what to do instead, and completes a sentence that begins with
/// the key.
pub fn grid(key: &Key, base: &Value) -> Result<Vec<Value>, String> {
    if let (Value::Auto, Some(least)) = (base, least_of_auto(key)) {
        return Ok([vec![Value::Auto], grid(key, &least)?].concat());
    }
    if let (Kind::Duration { .. }, Value::Label(text)) = (key.values().plain(), base)
        && let Ok(ns) = duration_ns(text)
    {
        // A description's duration keeps its spelling.
        let same = Value::Duration(Duration::from_nanos(ns));
        let spelt = |value| if value == same { base.clone() } else { value };
        return Ok(grid(key, &same)?.into_iter().map(spelt).collect());
    }
    let values = match (key.values().plain(), base) {
        (Kind::Count { min, max }, Value::Count(base)) => whole(*base, 1, min, max, Value::Count),
        (Kind::Size { min, max }, Value::Size(base)) => whole(*base, 64, min, max, Value::Size),
        (Kind::Duration { min, max }, Value::Duration(base)) => {
            let [base, min, max] = [*base, min, max].map(|time| time.as_nanos() as u64);
            whole(base, 10_000, min, max, |ns| Value::Duration(Duration::from_nanos(ns)))
        }
        (Kind::Number { min, max }, Value::Number(base)) if *base > 0.0 => {
            let values = STEPS.map(|step| base * 2_f64.powi(step));
            values.into_iter().filter(|value| (min..=max).contains(value)).map(Value::Number).collect()
        }
        (Kind::Choice(choices), _) => choices.iter().map(|choice| Value::Choice(choice.name)).collect(),
        (Kind::Switch, _) => vec![Value::Switch(false), Value::Switch(true)],
        _ => return Err(format!("has no default grid around {base}: list the values to try")),
    };
    Ok(values)
}

/// Returns whether the values of a key are amounts, so that each has neighbours.
pub(super) fn is_explorable(key: &Key) -> bool {
    matches!(key.values().plain(), Kind::Count { .. } | Kind::Size { .. } | Kind::Duration { .. } | Kind::Number { .. })
}

/// Adds the part of the grid around a key's default that lies outside of these values. A start far from the best values may lie
/// where all are equally bad, and show no way to go.
pub(super) fn with_default_grid(key: &Key, mut values: Vec<Value>) -> Vec<Value> {
    let [lowest, highest] = bounds(values.iter().filter_map(size_of));
    let usual = key.default_value().and_then(|default| grid(key, &default).ok()).unwrap_or_default();
    let is_new = |value: &Value| size_of(value).is_some_and(|size| size < lowest || size > highest);
    values.extend(usual.into_iter().filter(is_new));
    values.shared_sort_by_key(|value| size_of(value).map(f64::to_bits));
    values
}

/// Returns the values to try beside the `best`: on each side, one towards the nearest `known` value, or else three further
/// doublings. Without a best value, these are the doublings beyond both ends.
pub(super) fn neighbours(key: &Key, best: Option<&Value>, known: &[Value]) -> Vec<Value> {
    // Zero means "none" or "auto", and lies beside no amount.
    let sizes: Vec<f64> = known.iter().filter_map(size_of).filter(|&size| size > 0.0).collect();
    let [lowest, highest] = match best.map(size_of) {
        None => bounds(sizes.iter().copied()),
        Some(Some(size)) if size > 0.0 => [size; 2],
        Some(_) => return Vec::new(),
    };
    let below = sizes.iter().copied().filter(|&size| size < lowest).reduce(f64::max);
    let above = sizes.iter().copied().filter(|&size| size > highest).reduce(f64::min);
    let mut further = Vec::new();
    for (own, nearest, factor) in [(lowest, below, 0.5_f64), (highest, above, 2.0)] {
        match nearest.map(|nearest| (nearest, (nearest / own).max(own / nearest))) {
            None => further.extend((1..=3).map(|power| own * factor.powi(power))),
            Some((_, ratio)) if ratio >= 3.0 => further.push(own * factor),
            Some((nearest, ratio)) if ratio > MIN_STEP => further.push(own.midpoint(nearest)),
            Some(_) => {}
        }
    }
    let mut values: Vec<Value> = further.into_iter().filter_map(|size| of_size(key, size)).collect();
    values.dedup();
    values.retain(|value| !known.contains(value));
    values
}

/// The ratio of two values between which no other is tried.
const MIN_STEP: f64 = 1.06;

fn size_of(value: &Value) -> Option<f64> {
    match *value {
        Value::Count(size) | Value::Size(size) => Some(size as f64),
        Value::Duration(time) => Some(time.as_nanos() as f64),
        Value::Number(number) => Some(number),
        Value::Label(ref text) => duration_ns(text).ok().map(|ns| ns as f64),
        _ => None,
    }
}

/// Returns the value of a key that is nearest to this size, with three digits if it is a time; `None` if the key has none.
fn of_size(key: &Key, size: f64) -> Option<Value> {
    let whole = size.round() as u64;
    let micros = whole / 1000;
    let unit = 10_u64.pow(micros.max(1).ilog10().saturating_sub(2));
    let time = Duration::from_micros(micros / unit * unit);
    match key.values().plain() {
        Kind::Count { min, max } if (min.max(1)..=max).contains(&whole) => Some(Value::Count(whole)),
        Kind::Size { min, max } if (min.max(1)..=max).contains(&whole) => Some(Value::Size(whole)),
        Kind::Duration { min, max } if !time.is_zero() && (min..=max).contains(&time) => Some(Value::Duration(time)),
        Kind::Number { min, max } if (min..=max).contains(&size) => Some(Value::Number(size)),
        _ => None,
    }
}

/// Returns the lowest value that `auto` can stand for, if the key has one.
fn least_of_auto(key: &Key) -> Option<Value> {
    [(&SNAPSHOT_SLOTS, Value::Count(MIN_AUTO_SNAPSHOT_SLOTS)), (&SNAPSHOT_BYTES, Value::Size(MIN_AUTO_SNAPSHOT_BYTES))]
        .into_iter()
        .find_map(|(threshold, least)| (threshold.coordinate == key.coordinate).then_some(least))
}

/// Returns closer values than [`grid`] does, for simulated trials, which are cheap: each count up to 20, or round times from a
/// twentieth of `base` to five times it. Other kinds of keys have none.
pub(super) fn fine_grid(base: &Value) -> Option<Vec<Value>> {
    match *base {
        Value::Count(base) => Some((1..=20).chain((base > 20).then_some(base)).map(Value::Count).collect()),
        Value::Duration(base) => {
            let round =
                (2..12).flat_map(|power| [10, 15, 20, 25, 30, 40, 50, 75].map(|digits| digits * 10_u64.pow(power)));
            let near = round.map(Duration::from_nanos).filter(|time| (base / 20..=base * 5).contains(time));
            let (shorter, longer): (Vec<_>, Vec<_>) = near.filter(|&time| time != base).partition(|&time| time < base);
            Some(shorter.into_iter().chain([base]).chain(longer).map(Value::Duration).collect())
        }
        _ => None,
    }
}

/// Exponents of the powers of two by which `base` is multiplied.
const STEPS: [i32; 8] = [-4, -3, -2, -1, 0, 1, 2, 3];

/// Returns whole numbers around `base`. If that is zero, they go on from `least`.
fn whole(base: u64, least: u64, min: u64, max: u64, value: impl Fn(u64) -> Value) -> Vec<Value> {
    let scaled = |step: i32| if step < 0 { base >> -step } else { base.saturating_mul(1 << step) };
    let mut numbers: Vec<u64> = match base {
        0 => [0].into_iter().chain((0..7).map(|step| least << step)).collect(),
        _ => STEPS.into_iter().map(scaled).filter(|&number| number > 0).collect(),
    };
    numbers.retain(|number| (min..=max).contains(number));
    numbers.dedup();
    numbers.into_iter().map(value).collect()
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;
    use quorumbench_config::spec::keys::COMMANDS;

    use super::*;

    fn values(key: &str) -> Result<String, String> {
        let key = Spec::keys().iter().find(|each| each.full() == key).expect("a key");
        let base = key.default_value().expect("a default");
        let grid = grid(key, &base)?;
        assert!(grid.contains(&base), "{grid:?}");
        Ok(grid.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn neighbours_lie_beyond_an_edge_and_between_known_values() {
        let beside = |best: Option<u64>, known: &[u64]| {
            let known: Vec<Value> = known.iter().copied().map(Value::Count).collect();
            let values = neighbours(&COMMANDS, best.map(Value::Count).as_ref(), &known);
            values.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(beside(Some(8), &[1, 2, 4, 8]), "6 16 32 64");
        assert_eq!(beside(Some(32), &[8, 32, 64]), "16 48");
        assert_eq!(beside(Some(1), &[1, 2]), "");
        assert_eq!(beside(Some(64), &[62, 64, 66]), "");
        assert_eq!(beside(None, &[16, 32]), "8 4 2 64 128 256");
    }

    #[test]
    fn grids_are_powers_of_two_around_the_default() {
        let is = |key: &str, expected: &str| assert_eq!(values(key).as_deref(), Ok(expected), "{key}");
        is("batch.commands", "4 8 16 32 64 128 256 512");
        is("batch.window", "0 1 2 4 8 16 32 64");
        is("batch.linger", "0s 10us 20us 40us 80us 160us 320us 640us");
        is("gossip.fanout", "1 2 4 8");
        is("gossip.k", "1 2 4 8 16");
        is("gossip.exchange", "push pull push-pull");
        is("cluster.snapshot_bytes", "auto 16MiB 32MiB 64MiB 128MiB 256MiB 512MiB 1GiB 2GiB");
        is("storage.direct", "false true");
        assert!(values("quorum.phase2").is_err_and(|why| why.contains("list the values")));
    }
}
