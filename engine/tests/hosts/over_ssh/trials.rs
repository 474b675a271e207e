//! Gossip and SWIM over ssh: their agreement with virtual time, and hosts that die or are cut off in a trial.

use serde_json::Value as Json;

use super::lab;
use crate::support::desk::whole;

const HOSTS: &str = "--hosts n1,n2,n3,n4";

/// Asserts that the means of two points are at most four standard errors apart, or two of their intervals.
fn assert_agree(place: &str, seen: &Json, expected: &Json) {
    let [seen, expected] = [seen, expected].map(|point| point.pointer(place).expect(place));
    let number = |spread: &Json, key: &str| spread[key].as_f64().expect(key);
    let error = number(seen, "half_interval").hypot(number(expected, "half_interval"));
    assert!((number(seen, "mean") - number(expected, "mean")).abs() <= 2.0 * error, "{place}: {seen} for {expected}");
}

#[test]
#[ignore = "long"]
fn rounds_and_traffic_are_those_of_virtual_time() {
    for (config, places) in [
        ("gossip-real --set nodes=2000 --set trials=12", ["/epidemic/rounds_mean", "/epidemic/traffic"]),
        ("swim-real --set nodes=1000 --set trials=4", ["/detection/declared_dead", "/detection/all_know"]),
    ] {
        let script = format!(
            "quorumbench run {config} --json --set transport=sim
            quorumbench run {config} --json --set transport=tcp,quic {HOSTS}
            await clean"
        );
        let Some(said) = lab(&script) else { return };
        assert_eq!(said.code, Some(0), "{said:?}");
        let [simulated, real] = [0, 1].map(|line| whole(said.out.lines().nth(line).expect("a run"))["points"].clone());
        for point in real.as_array().expect("points") {
            assert_eq!(point["hosts"]["names"].as_array().expect("names")[..4], ["n1", "n2", "n3", "n4"], "{point}");
            // A host that stood still has moved the rounds, and the point says so.
            if point["real"]["stalls"] == 0 {
                places.iter().for_each(|place| assert_agree(place, point, &simulated[0]));
            }
        }
    }
}

#[test]
#[ignore = "long"]
fn a_host_that_is_lost_in_a_trial_is_named_and_nothing_stays() {
    let cut_off = "on n3 nft 'add table inet t; add chain inet t c { type filter hook input priority 0; };
        add rule inet t c ip saddr 10.77.0.1-10.77.0.4 drop'";
    for (fault, cause) in [("on n3 pkill -KILL -f quorumbench", "n3"), (cut_off, "no response from host")] {
        let script = format!(
            "quorumbench run gossip-real --set transport=quic --set trials=500 {HOSTS} 2>err &
            run=$!
            await on n3 pgrep -f 'quorumbench trials'
            sleep 2
            {fault}
            ended"
        );
        let Some(said) = lab(&script) else { return };
        assert!(said.out.contains(cause) && said.out.ends_with("exit code 1\nclean\n"), "{said:?}");
    }
}
