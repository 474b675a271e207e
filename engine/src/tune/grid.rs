//! Values to try for a key, unless the config lists them.

use std::time::Duration;

use quorumbench_harness::spec::keys::{SNAPSHOT_BYTES, SNAPSHOT_SLOTS};
use quorumbench_harness::spec::{Key, Kind, MIN_AUTO_SNAPSHOT_BYTES, MIN_AUTO_SNAPSHOT_SLOTS, Value};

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
    let values = match (key.values(), base) {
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
    use super::*;
    use quorumbench_harness::spec::Spec;

    fn values(key: &str) -> Result<String, String> {
        let key = Spec::keys().iter().find(|each| each.full() == key).expect("a key");
        let base = key.default_value().expect("a default");
        let grid = grid(key, &base)?;
        assert!(grid.contains(&base), "{grid:?}");
        Ok(grid.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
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
