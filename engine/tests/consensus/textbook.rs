//! Cases of the textbooks, against their arithmetic: Paxos's learners and livelock, and direct mail to nodes that are down.

use serde_json::Value as Json;

use crate::support::desk::Desk;
use crate::support::set_arguments;
use crate::support::story::{Story, assert_near, number};

const PAXOS: &str = "name = 'paxos'
    cluster = { protocol = 'paxos', transport = 'sim', replicas = 5, heartbeat = '1s', election_timeout = '3s' }
    network = { delay = '500us', client_delay = '1us' }
    cost = { turn = '0us', frame = '0us', kib = '0us' }
    batch = { commands = 1 }
    load = { arrival = 'closed', outstanding = 1 }
    run = { warmup = '20ms', duration = '400ms' }";

/// Each other acceptor costs a prepare, a promise, an accept, an acceptance and the news of the choice.
#[test]
fn a_learner_costs_one_message_and_an_acceptor_five() {
    for line in Story::of_text(PAXOS, &["observers=[0,2,3]"]).lines {
        let learners = number(&line, "/axes/observers");
        assert_near(&line, "/cost/messages_per_slot", 5.0 * (4.0 - learners) + learners, 0.01);
    }
}

#[test]
fn learners_are_in_no_majority() {
    let paused = |ids: &str| {
        let config = format!("{PAXOS}\nfaults = [{{ at = '100ms', kind = 'pause', target = {ids}, for = '200ms' }}]");
        Story::of_text(&config, &["observers=2"]).lines.remove(0)
    };
    let of_learners = paused("[2, 3, 4]");
    assert_near(&of_learners, "/response_ns/max", 2e6, 0.01);
    assert!(of_learners["faults"][0]["catch_up_ns"].is_number(), "{}", of_learners["faults"]);
    assert!(number(&paused("[1, 2]"), "/response_ns/max") > 190e6);
}

/// Each prepare overtakes the other proposer after one delay, who then begins its next round.
#[test]
fn two_proposers_without_backoff_begin_a_round_in_each_delay_and_decide_nothing() {
    let run = |backoff| {
        let set = set_arguments(&["proposers=2", "clients=2", "outstanding=2", "duration=100ms", backoff]);
        let said = Desk::new(PAXOS).run(&[&["run", "x.toml", "--check"], &set[..]].concat());
        (said.code, said.out.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    let (code, text) = run("backoff=0us");
    let rounds =
        "Livelock: 200 rounds of phase 1, one every 500 us, decided 0 slots, with a cluster.backoff of 0s; raise it.";
    assert!(code == Some(5) && text.contains(rounds), "{text}");
    let (code, text) = run("backoff=2ms");
    assert!(code == Some(0) && !text.contains("ivelock"), "{text}");
}

const MAIL: &str = "name = 'mail'
    cluster = { protocol = 'gossip', transport = 'sim', nodes = 100 }
    gossip = { style = ['direct-mail', 'anti-entropy'], exchange = 'push-pull', trials = 20 }";

fn epidemics(set: &[&str]) -> Vec<Json> {
    let said = Desk::new(MAIL).run(&[&["run", "x.toml", "--json"], &set_arguments(set)[..]].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    let document: Json = serde_json::from_str(&said.out).expect("JSON");
    document["points"].as_array().expect("points").clone()
}

#[test]
fn direct_mail_never_reaches_a_node_that_was_down_and_anti_entropy_does() {
    let lines = epidemics(&["newcomers=10", "newcomers_after=3"]);
    let [mail, repaired] = ["direct-mail", "anti-entropy"]
        .map(|style| lines.iter().find(|line| line["axes"]["style"] == style).expect(style));
    assert_near(mail, "/epidemic/residue/mean", 0.1, 1e-9);
    assert_near(mail, "/epidemic/theory/residue", 0.1, 1e-9);
    for (line, coverage) in [(mail, 0.0), (repaired, 1.0)] {
        assert_near(line, "/epidemic/newcomers/coverage/mean", coverage, 0.0);
    }
}

/// A trial among 100 nodes has 70 rounds, and nodes return as fast as they crash.
#[test]
fn only_nodes_that_never_crash_keep_a_direct_mail() {
    let set = ["style=direct-mail", "exchange=push", "transport=[sim,population]", "crash=0.01", "join=0.5"];
    for line in epidemics(&set) {
        let expected = 1.0 - 0.99_f64.powi(70) / 0.99;
        assert_near(&line, "/epidemic/theory/residue", expected, 0.001);
        assert_near(&line, "/epidemic/residue/mean", expected, 0.05);
    }
}
