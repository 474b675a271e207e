//! A store that did not get all keys before the load.

use quorumbench_config::text::thousands;

use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};

pub(crate) const PARTLY_PRELOADED: WarningKind = warning(
    "partly_preloaded",
    "not all keys were written before the load, so reads of the others found nothing",
    "lower load.keys or load.payload, so that all keys fit into the memory for them",
)
.marks(WarningSeverity::Doubtful, "on a partly empty store")
.unless_shared()
.told("The store was partly empty: ")
.raised_by(partly_preloaded);

fn partly_preloaded(Repetition { point, .. }: &Repetition<'_>) -> Option<String> {
    let [loaded, all] = [point.preloaded_keys(), point.load.keys.count()];
    (point.preloads() && loaded < all).then(|| {
        let [loaded, all] = [loaded, all].map(|keys| thousands(keys as f64));
        let or_limit = if point.load.preload_limit.is_some() { "raise it, or " } else { "" };
        format!("only {loaded} of {all} keys fit into load.preload_limit; {or_limit}lower load.keys")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::is_raised;

    #[test]
    fn keys_beyond_the_limit_are_named() {
        let config = "cluster.machine = 'kv'\nload = { rate = 200, reads = 1, payload = '96B', keys = 'uniform:100' }";
        assert!(is_raised(&PARTLY_PRELOADED, config, &["preload_limit=7KB"]));
        assert!(!is_raised(&PARTLY_PRELOADED, config, &["preload_limit=1MB"]));
    }
}
