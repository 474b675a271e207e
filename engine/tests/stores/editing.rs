//! Shared editing through the program. Every run compares each replica's text with the edits that it merged.

use crate::support::desk::{Desk, fails};
use crate::support::story::{Story, number};

const SHORT: [&str; 4] = ["transport=sim", "rate=60", "duration=15s", "repetitions=1"];
const TRACE: &str = r#"{"endContent":"hé!","txns":[{"patches":[[0,0,"héllo"]]},{"patches":[[2,3,"!"]]}]}"#;

#[test]
fn all_sides_type_through_a_split_and_merge_afterwards() {
    let editors = if cfg!(feature = "editors") { "editor=[rga,yrs,loro,automerge]" } else { "editor=rga" };
    let story = Story::checked("editing", &[&SHORT[..], &[editors, "protocol=[crdt-store,gossip-store]"]].concat());
    assert!(story.said.contains("each replica's text is the result of the edits that it merged"), "{}", story.said);
    for line in &story.lines {
        assert!(line["errors"] == 0 && number(line, "/text/largest_merge") > 100.0, "{}", line["axes"]);
        assert_eq!(line["text"]["library"].is_null(), line["axes"]["editor"] == "rga");
        assert!(!line["warnings"].to_string().contains("unchecked"), "{}", line["axes"]);
    }
}

#[test]
fn a_trace_is_typed_again_and_again_and_a_damaged_one_is_refused_before_the_run() {
    let desk = Desk::new("");
    let run = |trace: &str| {
        std::fs::write(desk.path("t.json"), trace).expect("written");
        let set = crate::support::set_arguments(&[&SHORT[..], &["editor=rga", "trace=t.json"]].concat());
        desk.run(&[&["run", "editing", "--check", "--quiet"], &set[..]].concat())
    };
    fails(&run(&TRACE.replace("hé!", "hé?")), 2, &["t.json", "differ from character 2 on"]);
    assert!(!desk.path("results").exists());
    let said = run(TRACE);
    assert!(said.code == Some(0) && said.out.contains("all runs were checked"), "{said:?}");
}

#[test]
#[cfg(not(feature = "yrs"))]
fn a_missing_library_is_named_with_its_feature() {
    fails(&Desk::new("").run(&["run", "editing"]), 2, &["yrs is not in this build", "--features editors"]);
}
