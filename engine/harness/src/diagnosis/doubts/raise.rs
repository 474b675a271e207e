//! Raises the warnings of a repetition, by walking their table.

use super::kind::Rule;
use super::repetition::Repetition;
use super::table::{named, warning_kinds};
use crate::results::{PointRecord, PointWarning};

impl Repetition<'_> {
    /// Returns the record with all its warnings, the gravest first: those of each row's rule, and those that checks have `found`.
    pub fn with_warnings(mut self, mut found: Vec<PointWarning>) -> PointRecord {
        debug_assert!(found.iter().all(|warning| named(warning.code()).is_some()), "{found:?}");
        let mut warnings = Vec::new();
        for kind in warning_kinds() {
            let before = warnings.len();
            warnings.extend(found.extract_if(.., |warning| warning.code() == kind.code));
            // A check knows better than a rule why it has verified nothing.
            if warnings.len() > before {
                continue;
            }
            match kind.rule {
                Some(Rule::Once(rule)) => warnings.extend(rule(&self).map(|text| kind.warn(text))),
                Some(Rule::ForEach(rule)) => warnings.extend(rule(&self).into_iter().map(|text| kind.warn(text))),
                None => {}
            }
        }
        self.record.warnings = warnings;
        self.record
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::simulate;

    #[test]
    fn the_gravest_warning_comes_first() {
        let config = "cluster.machine = 'kv'\ncost.command = '10ms'
            load = { rate = 200, reads = 1, payload = '96B', keys = 'uniform:100', preload_limit = '7KB' }";
        let record = simulate(config, &[]);
        let codes: Vec<_> = record.warnings.iter().map(PointWarning::code).collect();
        assert_eq!(codes, ["overloaded", "partly_preloaded"]);
    }
}
