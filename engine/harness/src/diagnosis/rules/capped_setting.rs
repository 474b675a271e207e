//! A sweep whose values give the same cluster, because a second limit caps them all.

use quorumbench_config::spec::Cap;
use quorumbench_config::text::joined;

use crate::diagnosis::doubts::{Repetition, WarningKind, warning};

pub(crate) const CAPPED_SETTING: WarningKind = warning(
    "capped_setting",
    "a second limit, such as batch.bytes for batch.commands, makes several values of a sweep the same cluster",
    "raise the limit that the warning names",
)
.told("")
.raised_by(capped_setting);

/// Warns if a second limit makes a point equal to another of its sweep. A config that varies that limit too knows of it.
fn capped_setting(Repetition { spec, point, .. }: &Repetition<'_>) -> Option<String> {
    point.batch_caps().into_iter().chain(point.load_caps()).find_map(|cap| {
        let Cap { key, by, .. } = cap;
        let equal: Vec<String> =
            spec.values(key).iter().filter(|it| cap.holds_back(it)).map(ToString::to_string).collect();
        if equal.len() < 2 || spec.values(by).len() > 1 || !cap.holds_back(point.coordinate(key)?) {
            return None;
        }
        let (key, limit, by) = (key.full(), point.coordinate(by)?, by.full());
        Some(format!("with {by}={limit}, {key}={} are the same cluster; raise {by}", joined(&equal, "and")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::is_raised;

    #[test]
    fn batches_that_their_size_in_bytes_makes_equal_are_named() {
        let config = "batch.commands = [512, 1024]\nload.payload = '1KiB'";
        assert!(is_raised(&CAPPED_SETTING, config, &["batch.bytes=64KiB"]));
        assert!(!is_raised(&CAPPED_SETTING, config, &["batch.bytes=1MiB"]));
    }
}
