//! Rules that the tests of all crates share: how a test is skipped, and how it waits.

use std::env;
use std::fmt::Display;
use std::io::{self, Write as _};
use std::thread;
use std::time::{Duration, Instant};

/// Skips a test, or a part of one, because the machine lacks `what`. Writes the reason past the capture of the test's output.
///
/// # Panics
/// In CI, unless the comma-separated list in `QUORUMBENCH_SKIP` contains `what`.
pub fn skip(what: &str, why: impl Display) {
    let [ci, named] = ["CI", "QUORUMBENCH_SKIP"].map(|name| env::var(name).unwrap_or_default());
    assert!(may_skip(what, &ci, &named), "not tested: {why}; QUORUMBENCH_SKIP={what} allows that");
    let _ = writeln!(io::stderr(), "skipped {what}: {why}");
}

/// Returns the value, or [skips](skip) the test with the error as its reason.
pub fn or_skip<T>(what: &str, probed: Result<T, impl Display>) -> Option<T> {
    probed.inspect_err(|why| skip(what, why)).ok()
}

fn may_skip(what: &str, ci: &str, named: &str) -> bool {
    ["", "0", "false"].contains(&ci) || named.split(',').any(|name| name.trim() == what)
}

/// Polls until `is_so` returns true.
///
/// # Panics
/// After [`PATIENCE`].
pub fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !is_so() {
        assert!(begin.elapsed() < PATIENCE, "{what}: not within {PATIENCE:?}");
        thread::sleep(Duration::from_millis(5));
    }
}

/// Time after which a test that waits for an event is taken to hang. No test has another upper bound on real time.
pub const PATIENCE: Duration = Duration::from_secs(120);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ci_skips_only_what_is_named() {
        assert!(may_skip("netem", "", "") && may_skip("netem", "false", ""));
        assert!(may_skip("netem", "true", "cgroup, netem"));
        assert!(!may_skip("netem", "true", "") && !may_skip("netem", "1", "cgroup"));
        assert!(!may_skip("net", "true", "netem"));
    }
}
