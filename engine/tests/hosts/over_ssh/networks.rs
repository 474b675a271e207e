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

#[test]
#[ignore = "long"]
fn a_full_nic_is_the_bottleneck_although_no_config_describes_it() {
    let script = "
        on n1 tc qdisc add dev eth0 root tbf rate 10mbit burst 32k latency 50ms
        quorumbench run x.toml --hosts n1,n2,n3,n4 --json --set arrival=closed --set outstanding=256 --set payload=1KiB \\
            --set batch.commands=4 --set until_answered=1000 --set transport=tcp,quic";
    let Some(said) = lab(script) else { return };
    for point in whole(&said.out)["points"].as_array().expect("points") {
        assert_eq!(point["limit"]["resource"], "connection", "{point}");
    }
}

#[test]
#[ignore = "long"]
fn a_host_behind_nat_is_given_the_address_that_ssh_dialled() {
    let script = r#"
        on n2 nft "add table ip nat; add chain ip nat pre { type nat hook prerouting priority -100; }
            add rule ip nat pre ip daddr 10.77.0.102 dnat to 10.77.0.2"
        ip route add 10.77.0.102 via 10.77.0.2
        sed -i 's/10.77.0.2$/10.77.0.102/' ~/.ssh/config
        sed -i 's/^10.77.0.2 /10.77.0.102 /' ~/.ssh/known_hosts
        deafen n2 10.77.0.1-10.77.0.4
        quorumbench run x.toml --hosts n1,n2,n3,n4"#;
    let Some(said) = lab(&format!("{DEAFEN}{script}")) else { return };
    fails(&said, 1, &["`address = \"10.77.0.102\"`"]);
}
