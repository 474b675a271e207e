//! The errors, partial outages and stale reads that an application would see, against a mock cluster's own counts.

use std::time::{Duration, Instant};

use quorumbench_testing::wait_until;
use rustix::process::Signal;
use serde_json::Value as Json;

use super::mock_cluster::{Flaw, LAG, MockCluster};
use super::running::{command, http, start, stop};
use super::{STATUS, desk};
use crate::support::desk::{Said, whole};
use crate::support::set_arguments;
use crate::support::story::number;

/// A drill in which the cluster has had a flaw for a while.
struct Flawed {
    said: Said,
    line: Json,
    cluster: MockCluster,
    /// The time from the first refusal until the flaw was removed.
    lasted: Duration,
}

impl Flawed {
    #[track_caller]
    fn drill(flaw: Flaw, options: &[&str], code: i32) -> Self {
        let (desk, cluster) = (desk(&http(STATUS), ""), MockCluster::start(Flaw::None));
        let child = start(&desk, &cluster, &cluster.members.join(","), options);
        cluster.await_writes(100);
        // The trial's requests to a follower are not the load's.
        cluster.state().refusals = 0;
        cluster.state().flaw = flaw;
        wait_until("a write is refused", || cluster.state().refusals > 0);
        // A stall of the machine can only lengthen the outage.
        let began = Instant::now();
        std::thread::sleep(Duration::from_secs(2));
        let lasted = began.elapsed();
        cluster.state().flaw = Flaw::None;
        cluster.await_writes(300);
        let (said, line) = stop(&desk, child, Signal::INT, code);
        cluster.assert_unchanged();
        Self { said, line, cluster, lasted }
    }

    fn refusals(&self) -> f64 {
        self.cluster.state().refusals as f64
    }

    /// Returns the sum of a count over all disturbances. A busy machine may add some without errors.
    fn sum(&self, count: impl Fn(&Json) -> Option<f64>) -> f64 {
        self.line["effects"].as_array().expect("a list").iter().filter_map(|it| count(&it["disturbance"])).sum()
    }

    /// Checks that some counts are exactly the store's refusals.
    #[track_caller]
    fn assert_refusals(&self, counts: &[f64]) {
        assert_eq!(counts, vec![self.refusals(); counts.len()], "{}", self.line);
    }

    #[track_caller]
    fn assert_down(&self) {
        let down_ns = number(&self.line, "/longest_wait/length_ns");
        assert!(down_ns >= 0.9 * self.lasted.as_nanos() as f64, "{:?}: {}", self.lasted, self.line);
    }
}

#[test]
fn an_outage_of_some_keys_is_downtime_and_each_refusal_is_an_error_although_all_commands_succeed() {
    let drill = Flawed::drill(Flaw::LacksShard, &["--slo", "errors<=0"], 4);
    let Flawed { said, line, .. } = &drill;
    drill.assert_down();
    drill.assert_refusals(&[number(line, "/failed_attempts"), drill.sum(|it| it["errors"][0]["count"].as_f64())]);
    assert_eq!(line["errors"], 0, "{line}");
    assert!(said.out.contains("307") && line["phases"]["before"]["failed_attempts"] == 0, "{said:?}");
    // Probes are no more frequent than commands, and each command with an error allows at most one further retry to fail.
    let commands = number(line, "/offered_per_s") * number(line, "/longest_wait/length_ns") / 1e9;
    assert!(drill.refusals() <= 2.0 * commands, "{} refusals of {commands} commands", drill.refusals());
}

#[test]
fn without_retries_each_refusal_fails_its_command() {
    let options = ["--set", "resend=off", "--slo", "before.failed-commands<=0,after.errors<=0"];
    let drill = Flawed::drill(Flaw::LacksShard, &options, 0);
    drill.assert_down();
    drill.assert_refusals(&[number(&drill.line, "/errors"), drill.sum(|it| it["failed_commands"].as_f64())]);
}

#[test]
fn a_passing_refusal_of_the_credentials_is_downtime_and_does_not_end_the_drill() {
    let drill = Flawed::drill(Flaw::DeniesWrites, &["--slo", "failed-commands<=0"], 0);
    drill.assert_down();
    drill.assert_refusals(&[number(&drill.line, "/failed_attempts")]);
}

#[test]
fn each_new_connection_that_a_balancer_gives_to_a_follower_is_an_error() {
    let (desk, cluster) = (desk(&http(STATUS), ""), MockCluster::start(Flaw::None));
    let child = start(&desk, &cluster, &cluster.balancer, &set_arguments(&["resend=off", "mock.connections=0"]));
    cluster.await_writes(30);
    let (_, line) = stop(&desk, child, Signal::INT, 0);
    let commands = number(&line, "/commands");
    assert!(cluster.state().connections as f64 >= commands && number(&line, "/errors") >= commands / 2.0, "{line}");
}

#[test]
fn replicas_that_the_load_reads_from_have_a_staleness() {
    let description = http(&format!("stale_get = 'GET /stale/{{key}}'\n{STATUS}"));
    let (desk, cluster) = (desk(&description, ""), MockCluster::start(Flaw::None));
    let staleness = |mode: &str| {
        let set = set_arguments(&["reads=0.5", "inserts=0.5", mode, "duration=2s"]);
        let said = Said::from(command(&desk, &cluster.members.join(","), &set).output().expect("it runs"));
        assert_eq!(said.code, Some(0), "{said:?}");
        let line = whole(&desk.stored("points.jsonl"));
        std::fs::remove_dir_all(desk.path("results")).expect("a run");
        line["staleness_ns"]["p50"].as_f64().map(|ns| ns / LAG.as_nanos() as f64)
    };
    let ratio = staleness("mode=stale");
    assert!(ratio.is_some_and(|ratio| (0.5..2.0).contains(&ratio)), "{ratio:?}");
    assert_eq!(staleness("mode=index"), None);
}
