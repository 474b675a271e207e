//! Runs over networks that lack something: a link, large packets, or a common kind of addresses.

use super::lab;
use crate::support::desk::{fails, whole};

/// A shell function that makes a host drop all packets from some others.
const DEAFEN: &str = "deafen() {
    on $1 nft \"add table ip lab; add chain ip lab in { type filter hook input priority 0; }; add rule ip lab in ip saddr $2 drop\"
}";

#[test]
#[ignore = "long"]
fn the_links_of_all_points_are_tried_before_the_first() {
    let run = "quorumbench run x.toml --hosts n1,n2,n3,n4 --set replicas=2 --set clients=[1,2]";
    let Some(said) = lab(&format!("{DEAFEN}\ndeafen n1 10.77.0.4\n{run}")) else { return };
    fails(&said, 1, &["n4 cannot reach replica 0 on n1"]);
}

#[test]
#[ignore = "long"]
fn a_follower_that_is_cut_off_is_named() {
    let script = "
        quorumbench run x.toml --hosts n1,n2,n3,n4 --set repetitions=100 --set until_answered=2000 >/dev/null 2>err &
        await grep -q hosts: err
        deafen n3 10.77.0.1-10.77.0.4
        await eval 'grep -q replica_behind results/*/points.jsonl'
        kill -INT $!
        cat results/*/points.jsonl";
    let Some(said) = lab(&format!("{DEAFEN}{script}")) else { return };
    assert!(said.out.contains("replica_behind: replica 2 on n3 fell behind, and stored only"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn datagrams_grow_to_the_size_of_the_route() {
    let Some(said) = lab("quorumbench run x.toml --hosts n1,n2,n3,n4 --set transport=quic --json") else { return };
    assert_eq!(whole(&said.out)["points"][0]["hosts"]["datagram_bytes"], 1472, "{said:?}");
}

#[test]
#[ignore = "long"]
fn quic_between_two_kinds_of_addresses_is_refused() {
    let script = r#"
        for n in 1 2 3; do on n$n ip addr add fd77::$n/64 dev eth0 nodad; done
        echo 'hosts = [{name = "n1"}, {name = "n2", address = "fd77::2"}, {name = "n3"}]' >lab.toml
        quorumbench run x.toml --hosts lab.toml --set transport=quic"#;
    let Some(said) = lab(script) else { return };
    fails(&said, 1, &["IPv4 on n1 and n3 and IPv6 on n2"]);
}
