//! TCP and QUIC side by side: both encrypted, with one congestion control, and with connections that tell their state.

use serde_json::Value as Json;

use crate::support::desk::{Desk, Said, fails, whole};
use crate::support::story::number;
use crate::support::{PATIENT, packets_work, set_arguments, uring_works};

/// Returns the document of a run that succeeds.
fn run(config: &str, more: &[&str]) -> Json {
    let desk = Desk::new(&format!("name = 'x'\n{config}"));
    let said = desk.run(&[&["run", "x.toml", "--json"][..], &set_arguments(PATIENT), more].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    whole(&said.out)
}

fn points(document: &Json) -> &[Json] {
    document["points"].as_array().expect("points")
}

/// Returns the leader's connection to replica 1.
fn to_follower(point: &Json) -> &Json {
    let mut all = point["connections"]["busiest"].as_array().expect("connections").iter();
    all.find(|connection| connection["from"] == 0 && connection["to"] == 1).expect("the leader's connection")
}

#[test]
#[ignore = "long"]
fn tls_carries_a_linearizable_run_across_a_restart() {
    let config = "cluster.machine = 'kv'\ntransport = { tls = true, cipher = ['aes-128-gcm', 'chacha20'] }
        load = { rate = 2000, payload = '90% 16B + 10% 40KiB', keys = 'uniform:100' }
        run = { warmup = '0s', until_answered = 200 }
        faults = [{ at = '10ms', kind = 'kill', target = 'follower', for = '10ms' }]";
    let transport = if uring_works() { "transport=uring,tokio-tcp" } else { "transport=tokio-tcp" };
    for point in points(&run(config, &["--check", "--set", transport])) {
        assert!(point["checked"] == true && point["errors"] == 0, "{point}");
        assert!(!point["warnings"].to_string().contains("malformed frames"), "{point}");
    }
}

#[test]
#[ignore = "long"]
fn whatever_differs_between_tcp_and_quic_is_named() {
    let config = "cluster.transport = ['tcp', 'quic']\nload.rate = 2000\nrun = { warmup = '0s', until_answered = 20 }";
    let not_equal = |set: &[&str]| -> Vec<String> {
        let document = run(config, &set_arguments(&[&["congestion=reno"], set].concat()));
        let all = document["findings"]["not_equal"].as_array().into_iter().flatten();
        all.map(|it| it["name"].as_str().or(it["kind"].as_str()).expect("a kind").into()).collect()
    };
    assert_eq!(not_equal(&[]), ["tls", "large_datagrams"]);
    assert_eq!(not_equal(&["tls=true", "transport.mtu=1452B"]), [""; 0]);
    let unequal = ["tls=true", "transport.mtu=1452B", "quic_congestion=bbr", "emulation=shape"];
    assert_eq!(not_equal(&unequal), ["congestion", "experimental_bbr", "hidden_delay"]);
}

const FAR: &str = "cluster.replicas = 2\nload = { arrival = 'closed', outstanding = 64, payload = '8KiB' }
    batch.commands = 1\nrun = { until_answered = 400 }\n[network]\nemulation = 'packets'\ndelay = '10ms'";

#[test]
#[ignore = "long"]
fn connections_count_the_packets_that_their_link_loses() {
    if !packets_work() {
        return;
    }
    let document = run(&format!("{FAR}\nloss = 0.02\nclient_loss = 0.0"), &["--set", "transport=tcp,quic"]);
    for point in points(&document) {
        let links = point["link"]["packets"]["links"].as_array().expect("links");
        let lost = |from: u32| links.iter().filter(|link| link["from"] == from).map(|link| number(link, "/lost")).sum();
        let (of_leader, of_client): (f64, f64) = (lost(0), lost(2));
        let connection = to_follower(point);
        assert!(of_client == 0.0 && number(connection, "/retransmits") > 0.5 * of_leader, "{point}");
        assert!(number(connection, "/round_trip_ns") >= 20e6, "{connection}");
        assert_eq!(point["limit"]["resource"], "connection", "{point}");
    }
}

#[test]
#[ignore = "long"]
fn the_send_buffer_limits_an_emulated_connection() {
    if !packets_work() {
        return;
    }
    let document = run(&format!("{FAR}\nsend_buffer = '128KiB'"), &[]);
    let point = &points(&document)[0];
    // Linux lets a write fill the buffer up to 64 KiB beyond its size.
    assert!(number(to_follower(point), "/bytes_per_s") < 2.0 * 131_072.0 / 0.02, "{point}");
    assert_eq!(point["limit"]["resource"], "connection", "{point}");
}

#[test]
#[ignore = "long"]
fn reordering_that_quic_takes_for_loss_is_told_from_loss() {
    if !packets_work() {
        return;
    }
    let reordered = |link: &str| {
        let document = run(&format!("{FAR}\n{link}"), &["--set", "transport=quic"]);
        number(to_follower(&points(&document)[0]), "/reordered")
    };
    assert!(reordered("reorder = 0.05\nreorder_delay = '5ms'") >= 0.5);
    assert!(reordered("loss = 0.02") < 0.5);
}

#[test]
fn a_missing_congestion_control_ends_the_run_before_it_measures_and_names_its_module() {
    let desk = Desk::new("name = 'x'\ncluster.transport = ['mem', 'tcp']\ntransport.congestion = ['reno', 'unloaded']");
    fails(&desk.run(&["run", "x.toml"]), 1, &["`transport.congestion`", "modprobe tcp_unloaded"]);
    assert!(!desk.path("results").exists());
}

#[test]
#[ignore = "long"]
fn the_bbr_of_quic_is_not_taken_for_that_of_tcp() {
    let desk = Desk::new("name = 'x'\nload.rate = 2000\nrun = { warmup = '0s', until_answered = 20 }");
    let is_named = |said: Said| said.out.contains("quinn's experimental");
    let run =
        |out, settings: [&str; 2]| {
            is_named(desk.run(
                &[&["run", "x.toml", "--out", out][..], &set_arguments(PATIENT), &set_arguments(&settings)].concat(),
            ))
        };
    assert!(run("both", ["transport=tcp,quic", "quic_congestion=bbr"]));
    assert!(run("controls", ["transport=quic", "congestion=cubic,bbr"]));
    assert!(!run("cubic", ["transport=quic", "quic_congestion=cubic"]));
    assert!(!run("bbr", ["transport=quic", "quic_congestion=bbr"]));
    assert!(is_named(desk.run(&["compare", "cubic", "bbr"])));
}
