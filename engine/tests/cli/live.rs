//! Live figures during a run: counted by its clients, and served over HTTP.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, ChildStderr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use quorumbench_harness::cluster::{self, DriveError, Extras, Measured, Phase};
use quorumbench_node::measure::live::{Gauge, Live};
use quorumbench_testing::wait_until;
use rustix::process::Signal;
use support::desk::{Desk, ENDLESS, MANY_POINTS, PATIENCE, Said, end, fails, one_server, signal};
use support::spec;

use crate::support;

/// Measures one server with live counters.
fn watched(
    place: &str,
    run: &str,
    live: &Arc<Live>,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(Phase),
) -> Result<Measured, DriveError> {
    cluster::set_program(support::desk::PROGRAM);
    let spec = spec(&format!(
        "cluster = {{ protocol = 'echo', replicas = 1, {place} }}
        load = {{ arrival = 'constant', rate = 5000, clients = 2 }}
        run = {{ warmup = '0ms', {run} }}"
    ));
    let extras = Extras { live: Some(Arc::clone(live)), ..Extras::default() };
    cluster::measure(&spec.points()[0], spec.run(), 1, &[], extras, interrupted, progress)
}

#[test]
fn threads_and_processes_show_their_figures_while_they_run() {
    for place in ["transport = 'mem'", "transport = 'tokio-tcp', placement = 'processes'"] {
        let (live, interrupted) = (Arc::default(), AtomicBool::new(false));
        let mut gauge = Gauge::new(Arc::clone(&live));
        let mut completed = 0;
        let progress = &mut |phase: Phase| {
            let figures = gauge.look(Instant::now(), phase.is_measured());
            if phase == Phase::Measuring {
                assert!(figures.completed >= completed, "{place}: {figures:?} after {completed}");
                completed = figures.completed;
                let is_shown = completed > 1000 && figures.throughput > 0.0 && figures.p99_ns > Some(0);
                interrupted.store(is_shown, Ordering::Relaxed);
            }
        };
        let ended = watched(place, "duration = '2m'", &live, &interrupted, progress);
        assert!(matches!(ended, Err(DriveError::Interrupted)), "{place}: no metrics were shown");
    }
}

#[test]
fn live_figures_match_the_recording() {
    let (live, run) = (Arc::default(), "duration = '2m', until_answered = 1000");
    let outcome = watched("transport = 'mem'", run, &live, &AtomicBool::new(false), &mut |_| ()).expect("it runs");
    let (seen, recorded) = (live.read(), &outcome.recording);
    assert_eq!(seen.completed, recorded.tally.sent, "all that was sent was answered");
    assert_eq!((seen.errors, seen.late), (recorded.tally.unanswered, recorded.tally.late));
    let [shown, exact] =
        [seen.quantile_ns(0.5).expect("times") as f64, recorded.response.value_at_quantile(0.5) as f64];
    assert!((shown / exact - 1.0).abs() < 0.5, "the median of the same commands: {shown}, {exact}");
}

fn long() -> String {
    one_server("long", &[2000, 3000])
}

/// Starts a run that serves its figures. Returns the process, the address and the standard error.
fn begin(desk: &Desk, more: &[&str]) -> (Child, SocketAddr, BufReader<ChildStderr>) {
    let mut child = desk.command(&[&["run", "x.toml", "--metrics", "0"], more].concat()).spawn().expect("it starts");
    let mut said = BufReader::new(child.stderr.take().expect("piped"));
    let mut line = String::new();
    said.read_line(&mut line).expect("UTF-8");
    let address = line.trim().strip_prefix("metrics: http://").and_then(|rest| rest.strip_suffix("/metrics"));
    let address: SocketAddr = address.unwrap_or_else(|| panic!("{line}")).parse().expect("an address");
    assert!(address.ip().is_loopback());
    (child, address, said)
}

/// Sends `request` and returns the answer. There is none if the request took longer than the server waits for one.
fn ask(address: SocketAddr, request: &[u8]) -> Option<String> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    stream.write_all(request).ok()?;
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer);
    Some(String::from_utf8(answer).expect("UTF-8"))
}

fn scrape(address: SocketAddr) -> Option<String> {
    let answer = ask(address, b"GET /metrics HTTP/1.1\r\nHost: here\r\n\r\n")?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    assert!(head.starts_with("HTTP/1.1 200 OK\r\n") && head.contains("application/openmetrics-text"), "{head}");
    assert!(head.contains(&format!("Content-Length: {}", body.len())) && body.ends_with("# EOF\n"), "{body}");
    Some(body.to_owned())
}

/// Returns the value of the only sample with this name whose labels contain all of `parts`.
fn sample(text: &str, name: &str, parts: &[&str]) -> Option<f64> {
    let of_name = |line: &&str| line.strip_prefix(name).is_some_and(|rest| rest.starts_with(['{', ' ']));
    let mut lines = text.lines().filter(of_name).filter(|line| parts.iter().all(|part| line.contains(part)));
    let value = lines.next()?.rsplit(' ').next()?.parse().ok()?;
    assert!(lines.next().is_none(), "one {name} in {text}");
    Some(value)
}

/// Interrupts a run, and checks that nothing else had ended it.
fn interrupt(child: Child, mut said: BufReader<ChildStderr>) -> Said {
    signal(&child, Signal::INT);
    let mut err = String::new();
    said.read_to_string(&mut err).expect("UTF-8");
    let said = Said { err, ..end(child) };
    assert!(
        said.code == Some(1) && said.err.contains("error: interrupted") && !said.err.contains("panicked"),
        "{said:?}"
    );
    said
}

#[test]
#[ignore = "long"]
fn a_run_can_be_watched_from_outside() {
    let desk = Desk::new(&long());
    let (child, address, said) = begin(&desk, &[&MANY_POINTS[..], &["--set", "until_answered=1500"]].concat());
    let labels = ["experiment=\"long\"", "protocol=\"echo\"", "rate=\"", "transport=\"mem\""];
    let mut text = String::new();
    wait_until("a later point is shown with the throughput that it is offered", || {
        text = scrape(address).unwrap_or_default();
        let throughput = sample(&text, "quorumbench_throughput_commands_per_second", &labels);
        sample(&text, "quorumbench_point_index", &[]) >= Some(1.0)
            && sample(&text, "quorumbench_phase", &["phase=\"measuring\""]) == Some(1.0)
            && sample(&text, "quorumbench_commands", &[]) > Some(500.0)
            && throughput.is_some_and(|per_s| (1000.0..6000.0).contains(&per_s))
    });
    let [p50, p99] = ["p50", "p99"].map(|name| sample(&text, &format!("quorumbench_response_seconds_{name}"), &labels));
    assert!(p50 > Some(0.0) && p50 <= p99, "{p50:?} {p99:?}");
    assert_eq!(sample(&text, "quorumbench_points_total", &[]), Some(2000.0));
    assert!(sample(&text, "quorumbench_left_seconds", &[]) > Some(0.0), "{text}");
    assert_eq!(sample(&text, "quorumbench_errors", &labels), Some(0.0));
    assert!(sample(&text, "quorumbench_late", &labels).is_some());
    interrupt(child, said);
}

#[test]
#[ignore = "long"]
fn no_http_request_stops_the_run() {
    let desk = Desk::new(&long());
    let (child, address, said) = begin(&desk, &ENDLESS);
    // Clients that connect and send nothing.
    let silent: Vec<_> = (0..3).map(|_| TcpStream::connect(address).expect("it listens")).collect();
    let flood = b"a".repeat(1 << 20);
    let mut lines = b"GET /metrics HTTP/1.1\r\n".to_vec();
    (0..100_000).for_each(|_| lines.extend_from_slice(b"x: y\r\n"));
    let hostile: [&[u8]; 8] = [
        b"",
        b"\x00\xff\xfe\r\n\r\n",
        b"GET /metrics HTTP/1.1\r\nContent-Length: 99999999999999999999\r\nTransfer-Encoding: chunked\r\n\r\n",
        b"GET http://\x1b[31m HTTP/1.1\r\n\r\n",
        b"DELETE /metrics HTTP/1.1\r\n\r\n",
        b"GET /../../etc/passwd HTTP/1.1\r\n\r\n",
        &flood,
        &lines,
    ];
    for bytes in hostile {
        // Closing the sending side ends incomplete requests.
        let stream = TcpStream::connect(address).expect("it listens");
        let _ = (&stream).write_all(bytes);
        let _ = stream.shutdown(std::net::Shutdown::Write);
        let mut answer = Vec::new();
        let _ = (&stream).read_to_end(&mut answer);
        assert!(answer.is_empty() || answer.starts_with(b"HTTP/1.1 "), "{}", String::from_utf8_lossy(&answer));
    }
    let is_not_found = |answer: String| answer.starts_with("HTTP/1.1 404");
    wait_until("an answer", || ask(address, b"GET / HTTP/1.1\r\n\r\n").is_some_and(is_not_found));
    let has_points = |text: String| sample(&text, "quorumbench_points_total", &[]) == Some(2.0);
    wait_until("figures", || scrape(address).is_some_and(has_points));
    drop(silent);
    interrupt(child, said);
}

#[test]
#[ignore = "long"]
fn a_quiet_run_says_where_it_can_be_watched() {
    let desk = Desk::new(&long());
    let (child, address, said) = begin(&desk, &[&MANY_POINTS[..], &["--quiet"]].concat());
    wait_until("figures", || scrape(address).is_some());
    desk.wait_for_points(1);
    let said = interrupt(child, said);
    assert!(said.err.starts_with("error: interrupted"), "and nothing else: {said:?}");
}

#[test]
fn an_address_that_is_taken_or_none_is_said() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("it has one").to_string();
    let desk = Desk::new(&long());
    fails(&desk.run(&["run", "x.toml", "--metrics", &address]), 1, &["--metrics", "choose another ADDR"]);
    let said = desk.run(&["run", "x.toml", "--metrics", "everywhere"]);
    assert!(said.code == Some(2) && said.err.contains("127.0.0.1:19100"), "{said:?}");
    assert!(!desk.path("results").exists());
}
