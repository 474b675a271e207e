//! Conversion of a resolved spec, as stored in manifests, back to a config.

use std::io;

use serde_json::Value as Json;

use crate::spec::parsing::error::SpecError;

/// Returns the config as TOML. Errors call it `file`.
pub(in crate::spec) fn to_toml(resolved: &Json, file: &str) -> Result<String, SpecError> {
    toml::to_string(resolved).map_err(|why| SpecError::unreadable(file.to_owned(), &io::Error::other(why)))
}

#[cfg(test)]
mod tests {
    use crate::spec::Spec;

    #[test]
    fn a_damaged_spec_is_an_error_that_names_its_file() {
        for damaged in [serde_json::json!(null), serde_json::json!({ "name": "x", "load": { "rate": null } })] {
            let error = Spec::from_resolved(&damaged, "manifest.json").expect_err("TOML has no null");
            assert!(error.to_string().contains("manifest.json"), "{error}");
        }
    }

    #[test]
    fn a_resolved_spec_reads_back() {
        let text = "name = 'x'
            [cluster]
            protocol = ['raft', 'star']
            transport = 'tokio-tcp'
            replicas = 5
            [load]
            arrival = 'closed'
            outstanding = [7, 8]
            [network]
            emulation = 'shape'
            [storage]
            durability = 'fsync'
            path = 'a folder, [perhaps] = mine'
            [[links]]
            from = 4
            delay = '1.5ms'
            [[faults]]
            kind = 'kill'
            at = '1s'";
        let overridden = ["arrival=poisson", "rate=[0.5, 1e5]"];
        for overrides in
            [&[][..], &overridden, &["replicas=3"], &["protocol=gossip", "transport=mem", "durability=none"]]
        {
            let overrides: Vec<String> = overrides.iter().map(ToString::to_string).collect();
            let Ok(spec) = Spec::parse(text, "x.toml", &overrides) else { continue };
            let again =
                Spec::from_resolved(&spec.resolved(), "manifest.json").unwrap_or_else(|error| panic!("{error}"));
            assert_eq!((again.points(), again.run(), again.faults()), (spec.points(), spec.run(), spec.faults()));
        }
    }
}
