//! Rumors for news and anti-entropy for newcomers (Demers et al. 1987, section 1.5), and digests as traffic.

use quorumbench_config::spec::{Spec, SpecError};
use quorumbench_gossip::gossip::results::{Epidemic, EpidemicLine};
use support::desk::Desk;
use support::reported::answer_of;

use crate::support;

/// Parses overrides that are separated by spaces.
fn spec(settings: &str) -> Result<Spec, SpecError> {
    let config =
        "name = 'x'\ncluster = { protocol = 'gossip', transport = 'sim', nodes = 50 }\ngossip = { trials = 6 }";
    Spec::parse(config, "x", &settings.split(' ').map(str::to_owned).collect::<Vec<_>>())
}

fn epidemic(settings: &str) -> Epidemic {
    let spec = spec(settings).unwrap_or_else(|error| panic!("{error}"));
    support::lines::<EpidemicLine>(&support::run_spec(&spec).finished).remove(0).epidemic
}

#[test]
fn a_newcomer_hears_a_rumor_only_while_it_lasts() {
    let late = epidemic("newcomers=5").newcomers.expect("newcomers");
    assert!(late.coverage.max == 0.0 && late.wait.is_none() && late.others_residue.mean > 0.0, "{late:?}");
    let early = epidemic("newcomers=5 newcomers_after=1").newcomers.expect("newcomers");
    assert!(early.coverage.mean > 0.8, "{early:?}");
}

#[test]
fn section_1_5_with_anti_entropy_beside_rumors_everyone_hears() {
    for rules in ["k=1", "redistribute=true", "rounds=asynchronous latency=100ms", "rumors=3 gossip.loss=0.1"] {
        let both = epidemic(&format!("newcomers=5 anti_entropy_every=5 {rules}"));
        let newcomers = both.newcomers.expect("newcomers");
        assert_eq!((both.residue.max, newcomers.coverage.mean), (0.0, 1.0), "{rules}");
        assert!(newcomers.wait.is_some_and(|wait| (1.0..5.0).contains(&wait.mean)), "{rules}: {newcomers:?}");
    }
}

#[test]
fn newcomers_hear_over_real_transports() {
    for transport in ["mem", "tcp"] {
        let rules = "nodes=12 newcomers=3 newcomers_after=15 anti_entropy_every=2 interval=5ms trials=2";
        let both = epidemic(&format!("transport={transport} {rules}"));
        assert_eq!((both.residue.max, both.newcomers.map(|it| it.coverage.mean)), (0.0, Some(1.0)));
    }
}

#[test]
fn traffic_includes_digests_if_they_are_counted() {
    let [without, with] = [false, true].map(|counts| epidemic(&format!("anti_entropy_every=4 count_digests={counts}")));
    let digests = without.digests.expect("digests").mean;
    assert_eq!(with.updates, Some(without.traffic));
    assert!(digests > 1.0 && (with.traffic.mean - without.traffic.mean - digests).abs() < 1e-9, "{with:?}");
}

#[test]
fn a_population_counts_the_digests_that_state_machines_send() {
    for rules in ["exchange=push", "exchange=pull", "exchange=push-pull fanout=2", "acts=same-cycle"] {
        let [counted, sent] = ["population", "sim"].map(|transport| {
            let settings = format!("style=anti-entropy nodes=20 trials=60 transport={transport} {rules}");
            epidemic(&settings).digests.expect("digests").mean
        });
        assert!((counted / sent - 1.0).abs() < 0.2, "{rules}: {counted} and {sent}");
    }
}

#[test]
fn among_three_nodes_only_both_exclusions_together_leave_nothing_to_chance() {
    for transport in ["population", "sim"] {
        // In round 2 both nodes that know tell the third, and under `snapshot` neither counts that as useless.
        let [both, sender, sent] = ["not-sender-nor-sent", "not-sender", "not-sent"].map(|partners| {
            epidemic(&format!("nodes=3 k=1 trials=30 transport={transport} partners={partners}")).traffic
        });
        assert!(both.sd == 0.0 && sender.sd > 0.0 && sent.sd > 0.0, "{both:?} {sender:?} {sent:?}");
    }
}

#[test]
fn the_bundled_config_answers_for_both_styles_together_and_for_each_alone() {
    let desk = Desk::new("");
    desk.run(&["run", "gossip-newcomers", "--quiet", "--set", "nodes=80", "--set", "trials=2"]);
    let answer = answer_of(&desk.only_run("results")).join(" ");
    for part in [
        "Problems: Share of nodes that never got the update: ",
        " at style=rumor, anti_entropy_every=0.",
        "Newcomers-told: anti-entropy: 100 %; rumor anti_entropy_every=0: 0 %; rumor anti_entropy_every=3: 100 %; \
         rumor anti_entropy_every=10: 100 %",
    ] {
        assert!(answer.contains(part), "{answer}");
    }
}

#[test]
fn settings_that_cannot_work_are_refused_with_their_cause() {
    for (settings, cause) in [
        ("newcomers=1 transport=population", "exchange no messages"),
        ("anti_entropy_every=2 transport=population", "exchange no messages"),
        ("anti_entropy_every=2 connection_limit=1", "would ignore"),
        ("newcomers=1 crash=0.1", "otherwise stable"),
        ("newcomers=1 view=partial", "views are built"),
        ("newcomers=49", "fewer than two"),
        ("redistribute=true", "does nothing"),
        ("count_digests=true", "does nothing"),
    ] {
        let error = spec(settings).expect_err(cause).to_string();
        assert!(error.contains(cause), "{error}");
    }
}
