//! Brings the request of a stored search to today's form.
//!
//! A request without a version has a flag for each rule that its program followed. A search continues under today's rules,
//! so only the flags matter that say what its stored numbers mean.

use quorumbench_config::spec::keys::WINDOW;
use quorumbench_config::spec::metrics::{Metric, Scale};
use quorumbench_config::spec::{Spec, sets_key};
use serde_json::Value as Json;

use super::RunKind;
use super::objective::Goal;
use super::request::{Request, VERSION};
use super::space::kind_of;

/// Reads a stored request of any version.
pub(super) fn request(stored: &Json) -> serde_json::Result<Request> {
    let mut fields = stored.clone();
    let is_unversioned = stored.is_object() && stored["version"].is_null();
    if is_unversioned {
        fields["version"] = VERSION.into();
    }
    let mut request: Request = serde_json::from_value(fields)?;
    // The caller reports a config that does not parse.
    if is_unversioned && let Ok(spec) = request.spec() {
        if stored["has_auto_window"] != true {
            set_window(&mut request, &spec);
        }
        request.second = second_metric(stored, &request, &spec).map(str::to_owned);
    }
    Ok(request)
}

/// Sets the window that the steps had by default. It comes first, so that the user's overrides win.
fn set_window(request: &mut Request, spec: &Spec) {
    if spec.uses(&WINDOW) && !sets_key(&request.config_text, &WINDOW) {
        request.overrides.insert(0, format!("{}=32", WINDOW.full()));
    }
}

/// Returns the metric that a search of gossip weighed against its goal, if today's rules might choose another.
fn second_metric(stored: &Json, request: &Request, spec: &Spec) -> Option<&'static str> {
    let trade_off = kind_of(spec).trade_off.as_ref().filter(|_| request.runs == RunKind::Trials)?;
    let goal = request.lowered.as_deref().map(Goal::parse).transpose().ok()?;
    if stored["knows_trade_offs"] != true {
        return Some(if goal.is_some() { "traffic" } else { "rounds_mean" });
    }
    let lowers_time = matches!(goal, Some(Goal::Metric(Metric { scale: Scale::Time, .. })));
    (lowers_time && stored["knows_update_rate"] != true).then_some(trade_off.cost_while_spreading)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn migrated(config: &str, more: Json) -> Request {
        let mut stored = json!({
            "config": "x.toml", "config_text": format!("name = 'x'\n{config}"), "overrides": [], "goal": "max-throughput",
            "slo": "", "tolerance": 0.05, "accept_send_lag": false,
        });
        let Json::Object(more) = more else { panic!("no fields") };
        stored.as_object_mut().expect("fields").extend(more);
        let read = request(&stored).expect("a request");
        assert_eq!(json!(request(&json!(read)).expect("a request")), json!(read), "a request is migrated once");
        read
    }

    #[test]
    fn a_search_without_the_auto_window_has_a_default_window_of_32() {
        let default = |config: &str, mut more: Json| {
            more["slo"] = "p99<5ms".into();
            let request = migrated(&format!("tune = ['batch.window']\n{config}"), more);
            request.prepare().map(|(_, plan)| plan.default.text()).ok()
        };
        assert_eq!(default("", json!({})).as_deref(), Some("batch.window=32"));
        assert_eq!(default("", json!({"overrides": ["window=[8,32]"]})).as_deref(), Some("batch.window=32"));
        assert_eq!(default("", json!({"overrides": ["window=4"]})).as_deref(), Some("batch.window=4"));
        assert_eq!(default("batch.window = 8", json!({})).as_deref(), Some("batch.window=8"));
        assert_eq!(default("", json!({"has_auto_window": true})).as_deref(), Some("batch.window=0"));
        assert_eq!(default("", json!({"version": VERSION})).as_deref(), Some("batch.window=0"));
    }

    #[test]
    fn a_search_of_gossip_keeps_the_metric_that_it_weighed_against_its_goal() {
        let second = |lowered: &str, mut flags: Json| {
            flags["goal"] = "min-traffic".into();
            flags["lowered"] = lowered.into();
            let request = migrated("tune = ['gossip.interval']\ncluster.protocol = 'gossip'", flags);
            request.space().map(|space| space.metrics()[1].name).ok()
        };
        assert_eq!(second("min-rounds", json!({})), Some("traffic"));
        let traffic = migrated(
            "tune = ['gossip.interval']\ncluster.protocol = 'gossip'",
            json!({"goal": "min-traffic", "slo": "residue<1%"}),
        );
        assert_eq!(traffic.space().map(|space| space.metrics()[1].name).ok(), Some("rounds"));
        assert_eq!(second("min-time", json!({"knows_trade_offs": true})), Some("bytes-per-second"));
        let both = json!({"knows_trade_offs": true, "knows_update_rate": true});
        assert_eq!(second("min-time", both), Some("node-bandwidth"));
    }
}
