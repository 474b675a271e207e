//! Checks of this program's own build.

use super::Finding;

pub(super) fn findings(commit: &str, debug: bool) -> Vec<Finding> {
    let profile = if debug {
        Finding::warn("build.profile", "built without optimisation")
            .costs("the code is several times slower, and unevenly so: no result is representative")
            .todo("cargo build --release")
    } else {
        Finding::ok("build.profile", "built with optimisation")
    };
    let tree = if commit.is_empty() {
        Finding::unknown("build.commit", "built outside of a repository")
    } else if let Some(commit) = commit.strip_suffix("-dirty") {
        Finding::note("build.commit", format!("built from {commit} with uncommitted changes"))
            .costs("the build cannot be reproduced, so the results cannot be checked")
            .todo("git commit, and build again")
    } else {
        Finding::ok("build.commit", format!("built from {commit}"))
    };
    vec![profile, tree]
}

#[cfg(test)]
mod tests {
    use super::super::Severity;
    use super::*;

    #[test]
    fn an_unreproducible_build_is_noted() {
        let levels = |commit, debug| findings(commit, debug).iter().map(|finding| finding.level).collect::<Vec<_>>();
        assert_eq!(levels("abc", false), [Severity::Ok, Severity::Ok]);
        assert_eq!(levels("abc-dirty", true), [Severity::Warn, Severity::Note]);
        assert_eq!(levels("", false), [Severity::Ok, Severity::Unknown]);
    }
}
