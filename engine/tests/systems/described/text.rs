//! The text of a description reaches its members as it was written.

use std::fs;

use super::{LINES, desk, run};
use crate::support::desk::{fails, whole};
use crate::support::{edit_manifest, manifest};

/// Returns a description that passes a setting with this default to its members.
fn with_version(default: &str) -> String {
    LINES.replace("flaw = 'none' }", &format!("flaw = 'none', version = {default} }}\nenv.RELEASE = '{{version}}'"))
}

#[test]
fn a_quoted_setting_arrives_as_written_unless_it_is_a_size() {
    let as_written = ["3.20", "8.0.36", "16-alpine", "1g", "007", "1e3", "512m", "1000ms", "10ms", "1.2.3+build"];
    let cases = as_written.map(|text| (format!("'{text}'"), None, text)).into_iter().chain([
        ("'64KiB'".into(), None, "65536"),
        ("0.50".into(), None, "0.5"),
        ("'1m'".into(), Some("1g"), "1g"),
        ("'16'".into(), Some("1_0"), "1_0"),
        ("'latest'".into(), Some("2024-01-15"), "2024-01-15"),
    ]);
    for (default, set, expected) in cases {
        let set = set.map(|value| format!("mock.version={value}"));
        let description = with_version(&default).replace("'{peers}']", "'{peers}', '<{version}>']");
        let said = run(&desk(&description, ""), &["--dry-run"], set.as_deref().as_slice());
        assert!(said.out.contains(&format!("<{expected}>")), "{default}: {said:?}");
    }
}

#[test]
fn a_list_of_versions_is_stored_and_resumed_as_written() {
    let desk = desk(&with_version("'3.20'"), "");
    assert_eq!(run(&desk, &[], &["mock.version=3.1,3.10", "replicas=1"]).code, Some(0));
    let stored = desk.only_run("results");
    fs::write(stored.join("points.jsonl"), "").expect("written");
    edit_manifest(&stored, |manifest| manifest["state"] = "running".into());
    let said = desk.run(&["run", "--resume", stored.to_str().expect("UTF-8"), "--system", "system/mock.toml"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let mut versions: Vec<String> =
        desk.stored("points.jsonl").lines().map(|line| whole(line)["axes"]["mock_version"].to_string()).collect();
    versions.sort();
    assert_eq!(versions, [r#""3.1""#, r#""3.10""#]);
    assert_eq!(desk.run(&["report", "--svg", "charts", "--all-charts"]).code, Some(0));
    assert!(!desk.path("charts/sweep-1-1.svg").exists(), "versions are no numeric axis");
    assert_eq!(manifest(&stored)["spec"]["mock"]["version"], serde_json::json!(["3.1", "3.10"]));
}

#[test]
fn a_stray_byte_is_refused_with_its_line() {
    let desk = desk("", "");
    fs::write(desk.path("system/mock.toml"), [b"# caf\xc3\xa9\n# 5 \xb5s\n", LINES.as_bytes()].concat())
        .expect("written");
    fails(&run(&desk, &["--dry-run"], &[]), 2, &["line 2", "UTF-8"]);
}
