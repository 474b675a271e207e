//! Stages and busy shares in real time, wherever the nodes run.

use serde_json::Value as Json;

use crate::support::desk::Desk;
use crate::support::reported::lines;

#[test]
fn threads_and_processes_have_stages_that_add_up() {
    for cluster in ["transport = 'mem'", "transport = 'mem', threads = 'shared'", "placement = 'processes', groups = 2"]
    {
        let desk = Desk::new(&format!(
            "name = 'x'\ncluster = {{ {cluster} }}\nload = {{ arrival = 'closed', outstanding = 2 }}
            run = {{ warmup = '0s', duration = '2m', until_answered = 300, repetitions = 1 }}"
        ));
        let said = desk.run(&["run", "x.toml", "--quiet"]);
        assert_eq!(said.code, Some(0), "{}", said.err);
        let line = lines(&desk.only_run("results")).remove(0);
        let stages = line["stages"]["mean"].as_object().expect("stages");
        let sum: f64 = stages.values().filter_map(Json::as_f64).sum();
        let mean = line["response_ns"]["mean"].as_f64().expect("a mean");
        assert!((sum / mean - 1.0).abs() < 0.05 && stages["commit_ns"].is_number(), "{cluster}: {stages:?}");
        assert_eq!(line["nodes"]["each"][3]["role"], "client");
        assert!(line["limit"].is_object() && line["nodes"]["client_busy"].is_number(), "{cluster}: {}", line["nodes"]);
    }
}
