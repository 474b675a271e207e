//! Conversion of a resolved spec, as stored in manifests, back to a config.

use serde_json::Value as Json;

/// Returns the config as TOML. Numbers, strings without control characters, and lists of these look the same in JSON and
/// TOML.
pub(in crate::spec) fn to_toml(resolved: &Json) -> String {
    let (tables, values): (Vec<_>, Vec<_>) =
        resolved.as_object().into_iter().flatten().partition(|(_, value)| !tables_of(value).is_empty());
    let mut lines: Vec<String> = values.iter().map(|(name, value)| format!("{name} = {value}")).collect();
    for (name, value) in tables {
        let head = if value.is_array() { format!("[[{name}]]") } else { format!("[{name}]") };
        for table in tables_of(value) {
            lines.push(head.clone());
            lines.extend(table.as_object().into_iter().flatten().map(|(key, value)| format!("{key} = {value}")));
        }
    }
    lines.join("\n")
}

/// Returns the tables of a section or of a list of tables; none for a plain value.
fn tables_of(value: &Json) -> Vec<&Json> {
    match value {
        Json::Object(_) => vec![value],
        Json::Array(items) => items.iter().filter(|item| item.is_object()).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use crate::spec::Spec;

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
