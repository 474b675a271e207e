//! Candidates that the second limit of a batch would make equal.
//!
//! The default `batch.bytes` of 64 KiB holds only 31 commands of 2 KiB, so all higher values of `batch.commands` would
//! be the same cluster. If one of the two keys is tuned, the other decides what the search does:
//!
//! - If it has its default, it is raised to the next power of two for each candidate that needs more. The current
//!   setting stays as configured.
//! - If it has another value, only one of the candidates that it makes equal is tried, and `Problems` names the key.
//! - If it is tuned too, only one of each set of equal candidates is tried.
//!
//! A sweep with `run` measures all its points, and gives equal ones the warning `capped_setting`. That warning also
//! covers values of `batch.commands` and `batch.window` beyond `load.outstanding` or `load.in_flight_limit`.

use std::collections::BTreeSet;

use quorumbench_config::spec::keys::{BYTES, COMMANDS};
use quorumbench_config::spec::{Key, Point, Spec};

use super::Settings;

/// The treatment of the two limits of a batch in a search.
#[derive(Clone, Copy, Debug)]
pub(super) enum BatchLimits {
    /// The config has no value for `other`, so it grows with `tuned`.
    Raised { tuned: &'static Key, other: &'static Key },
    /// The config's value of `other` makes so many candidates equal to one that is tried.
    Capped { tuned: &'static Key, other: &'static Key, left_out: usize },
}

impl BatchLimits {
    /// Gives each candidate room for its batches, and leaves out those that are still equal to another or to the `default`.
    /// Returns `None` if there is nothing to say.
    pub(super) fn settle(
        candidates: &mut Vec<Settings>,
        default: &Settings,
        spec: &Spec,
        point_of: &dyn Fn(&Settings) -> Option<Point>,
    ) -> Option<Self> {
        let is_tuned = |key: &Key| default.get(&key.full()).is_some();
        let [tuned, other] = [[&COMMANDS, &BYTES], [&BYTES, &COMMANDS]].into_iter().find(|[key, _]| is_tuned(key))?;
        let is_open = !is_tuned(other) && spec.values(other).first() == other.default_value().as_ref();
        let with_room = |settings: &Settings| match point_of(settings).and_then(|point| point.room_for(tuned)) {
            Some((key, value)) if is_open => settings.with(key.full(), value.to_string()),
            _ => settings.clone(),
        };
        let mut all: Vec<Settings> = candidates.iter().map(with_room).collect();
        let is_raised = all != *candidates;
        if !all.contains(default) {
            all.extend(candidates.iter().find(|&settings| settings == default).cloned());
        }
        let count = all.len();
        let in_effect = |settings: &Settings| point_of(settings).map(|point| in_effect(settings, &point));
        let mut seen = BTreeSet::from([in_effect(default)]);
        all.retain(|settings| settings == default || seen.insert(in_effect(settings)));
        let left_out = count - all.len();
        *candidates = all;
        match () {
            () if is_raised => Some(Self::Raised { tuned, other }),
            () if left_out > 0 && !is_tuned(other) => Some(Self::Capped { tuned, other, left_out }),
            () => None,
        }
    }

    pub(super) fn text(self) -> String {
        match self {
            Self::Raised { tuned, other } => {
                format!("{} was raised where it would have kept batches below {}", other.full(), tuned.full())
            }
            Self::Capped { tuned, other, left_out } => format!(
                "{other} makes the higher values of {} equal, so the search left out {left_out} of its candidates; raise \
                 {other}, or add it to `tune`",
                tuned.full(),
                other = other.full()
            ),
        }
    }
}

/// Returns the settings with both limits of a batch, each lowered to its cap.
fn in_effect(settings: &Settings, point: &Point) -> Settings {
    let mut settings = settings.clone();
    for cap in point.batch_caps() {
        let own = if cap.key.coordinate == COMMANDS.coordinate { point.batch.commands } else { point.batch.bytes };
        settings = settings.with(cap.key.full(), cap.from.min(own as u64).to_string());
    }
    settings
}
