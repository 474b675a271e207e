//! Rules for the tables of keys, metrics, protocols and warnings, once all families have added their rows.

use std::collections::BTreeSet;
use std::time::Duration;

use quorumbench_config::spec::keys::{position, sections};
use quorumbench_config::spec::metrics::{Metric, RESULT_KINDS};
use quorumbench_config::spec::{MachineName, Point, ProtocolName, Spec, TransportName, Wait};
use quorumbench_harness::diagnosis::doubts::{ENDLESS, failing};
use serde_json::json;

#[test]
fn coordinates_are_unique() {
    for (index, key) in Spec::keys().iter().enumerate() {
        assert_eq!(position(key), index, "coordinates and overrides go by {}", key.coordinate);
        assert!(!key.doc.is_empty() && !key.doc.ends_with('.'), "{key}");
    }
    let distinct: BTreeSet<_> = sections().into_iter().collect();
    assert_eq!(sections().len(), distinct.len(), "each section is in one piece");
}

#[test]
fn a_key_comes_after_the_keys_that_it_depends_on() {
    for (index, key) in Spec::keys().iter().enumerate() {
        for rule in key.condition.iter().flat_map(|condition| condition.rules()) {
            assert!(position(rule.key) < index && (rule.key.axis || !key.axis), "{key}");
            assert!(!rule.allowed().is_empty() && key.default.is_some(), "{key}");
        }
    }
}

#[test]
fn names_definitions_and_places_are_unique() {
    let places = |metric: Metric| metric.places().collect::<String>();
    for of in [|metric: Metric| metric.name.to_owned(), |metric: Metric| metric.definition.to_owned(), places] {
        assert_eq!(Metric::all().map(of).collect::<BTreeSet<_>>().len(), Metric::all().count());
    }
}

#[test]
fn kinds_name_their_own_metrics() {
    for kind in RESULT_KINDS.iter() {
        for name in kind.main.iter().chain(kind.progress).chain([&kind.goal, &kind.delay]) {
            assert!(kind.metrics().any(|metric| metric.name == *name), "{name}");
        }
    }
}

#[test]
fn the_head_of_a_column_names_its_metric() {
    assert!(Metric::all().all(|metric| Metric::named(&metric.title()) == Some(metric)));
    assert_eq!([Metric::named("No_Service"), Metric::named("nonsense")], [Some(Metric::known("no-service")), None]);
}

#[test]
fn names_lead_back() {
    for &protocol in ProtocolName::all() {
        assert_eq!(ProtocolName::named(protocol.name()), Some(protocol));
        assert_eq!(protocol.is_baseline(), protocol.purpose().starts_with("baseline: "));
    }
    assert_eq!(TransportName::named("tokio-tcp"), Some(TransportName::TokioTcp));
    assert_eq!(MachineName::named("Null"), None, "names are exact");
    assert_eq!(format!("{:>6}|{:<6}", Wait::Spin, Wait::Block), "  spin|block ");
}

#[test]
fn a_process_gets_the_values_of_a_familys_keys() {
    let set = ["machine=bank", "groups=2", "retry=[1ms,1.5s]"].map(String::from);
    let spec = Spec::parse("name = 'x'", "x", &set).unwrap_or_else(|error| panic!("{error}"));
    let retry = Spec::keys().iter().find(|key| key.coordinate == "retry").expect("a key of transactions");
    let there = |point: &Point| postcard::from_bytes::<Point>(&postcard::to_allocvec(point).expect("written"));
    let values: Vec<Duration> = spec.points().iter().map(|point| there(point).expect("read").get(retry)).collect();
    assert_eq!(values, [Duration::from_millis(1), Duration::from_millis(1500)]);
}

#[test]
fn an_unfinished_outage_without_a_fault_meets_no_limit_on_downtime() {
    let downtime = Metric::known("downtime");
    for is_lower_bound in [false, true] {
        let line = json!({"timeline": {}, "longest_wait": {"length_ns": 600, "is_lower_bound": is_lower_bound}});
        assert_eq!(downtime.limited_value(&line), Some(600.0));
        let code = failing(&[line], downtime, &[downtime]).map(|doubt| doubt.kind.code);
        assert_eq!(code, is_lower_bound.then_some(ENDLESS));
    }
}
