//! The cost of each protocol in virtual time, compared with the formulas of its papers. The tables in `docs/protocols/consensus.md`
//! are written by these tests; run with `UPDATE=1` to write them.

use std::fmt::Write as _;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorumbench_config::spec::{Batch, ProtocolName, Spec};
use quorumbench_harness::check::witness::Asked;
use quorumbench_harness::cluster::{Fault, FaultKind};
use quorumbench_harness::results::PointRecord;
use quorumbench_protocols::Head;
use support::{run_spec, spec};

use crate::support;

/// The cost of a protocol with n replicas, according to its papers.
struct Arithmetic {
    /// Messages per slot, if a turn handles w slots that can share one answer.
    messages: Formula,
    /// The number of these messages that carry the batch.
    bodies: Formula,
    /// Round trips from the leader's receipt of a batch to its commit there.
    round_trips: Formula,
    /// The mean time without service after the leader's death, in election timeouts; `None` if service does not return.
    silence: Option<Formula>,
}

/// The protocols that order commands.
fn protocols() -> impl Iterator<Item = ProtocolName> {
    [
        ProtocolName::RAFT,
        ProtocolName::MULTIPAXOS,
        ProtocolName::ZAB,
        ProtocolName::PAXOS,
        ProtocolName::ECHO,
        ProtocolName::STAR,
    ]
    .into_iter()
}

/// Returns the formulas for a protocol.
///
/// The formulas leave out heartbeats, which take 2 (n - 1) messages per interval in Raft. They also leave out the up to
/// (n - 1) / w messages per slot that `cluster.commit_notice = "immediate"` adds.
///
/// Flexible quorums save no messages, since the leader still
/// sends to all replicas. Multi-Paxos gains nothing from accepting slots out of order, because all transports keep a
/// group's messages in order. An election adds two to four round trips to the downtime.
fn arithmetic(protocol: ProtocolName) -> Arithmetic {
    match protocol.name() {
        // An election starts at the first of n - 1 timeouts, each drawn between one and two.
        "raft" => Arithmetic {
            messages: formula!(|n, w| (n - 1.0) * (1.0 + 1.0 / w)),
            bodies: formula!(|n, _w| n - 1.0),
            round_trips: formula!(|_n, _w| 1.0),
            silence: Some(formula!(|n, _w| 1.0 + 1.0 / n)),
        },
        // An accept with the last decision, and its answer. Election timeouts are drawn as in Raft.
        "multipaxos" => Arithmetic {
            messages: formula!(|n, w| (n - 1.0) * (1.0 + 1.0 / w)),
            bodies: formula!(|n, _w| n - 1.0),
            round_trips: formula!(|_n, _w| 1.0),
            silence: Some(formula!(|n, _w| 1.0 + 1.0 / n)),
        },
        // A proposal, its acknowledgement, and a separate COMMIT. A node that looks for a leader waits for one fixed
        // timeout, and then for a heartbeat, in which a better vote may arrive.
        "zab" => Arithmetic {
            messages: formula!(|n, w| (n - 1.0) * (1.0 + 2.0 / w)),
            bodies: formula!(|n, _w| n - 1.0),
            round_trips: formula!(|_n, _w| 1.0),
            silence: Some(formula!(|_n, _w| 1.0 + 1.0 / 10.0)),
        },
        // Prepare, promise, accept, accepted, and the decision: any proposer repeats them for each slot.
        "paxos" => Arithmetic {
            messages: formula!(|n, _w| 5.0 * (n - 1.0)),
            bodies: formula!(|n, _w| n - 1.0),
            round_trips: formula!(|_n, _w| 2.0),
            silence: Some(formula!(|_n, _w| 0.0)),
        },
        "echo" => Arithmetic {
            messages: formula!(|_n, _w| 0.0),
            bodies: formula!(|_n, _w| 0.0),
            round_trips: formula!(|_n, _w| 0.0),
            silence: None,
        },
        "star" => Arithmetic {
            messages: formula!(|n, w| (n - 1.0) * (1.0 + 1.0 / w)),
            bodies: formula!(|n, _w| n - 1.0),
            round_trips: formula!(|_n, _w| 1.0),
            silence: None,
        },
        other => unreachable!("{other} has no formulas"),
    }
}

/// A function of n and w, with its source text.
struct Formula {
    text: &'static str,
    of: fn(f64, f64) -> f64,
}

/// Creates a [`Formula`] from an expression.
macro_rules! formula {
    (|$n:ident, $w:ident| $formula:expr) => {
        Formula { text: stringify!($formula), of: |$n, $w| $formula }
    };
}
use formula;

impl std::fmt::Display for Formula {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text.replace(".0", ""))
    }
}

const REPLICAS: [usize; 3] = [3, 5, 7];
/// The number of replicas in the page's table of times without service.
const SHOWN_REPLICAS: usize = 3;
/// Slots in flight when the window is full.
const WINDOW: usize = 32;
/// Bytes of a command's value. With its length and the batch's head, a batch has 128 bytes.
const PAYLOAD: usize = 100;
const BODY_BYTES: usize = Batch::HEADER_BYTES + Batch::PREFIX_BYTES + PAYLOAD;
/// Delays between replicas, and between clients and replicas. Without any, a closed loop over `echo` would never advance the
/// time.
const ROUND_TRIP_NS: f64 = 500_000.0;
const CLIENT_ROUND_TRIP_NS: f64 = 100_000.0;

/// One command per slot, nodes without processing time, and a negligible number of heartbeats.
fn steady(outstanding: usize, duration: &str, notice: &str) -> Spec {
    let names: Vec<_> = protocols().map(ProtocolName::name).collect();
    spec(&format!(
        "cluster = {{ transport = 'sim', protocol = {names:?}, replicas = {REPLICAS:?}, election_timeout = '6s', heartbeat = '2s', commit_notice = '{notice}' }}
        batch = {{ commands = 1, window = {WINDOW} }}
        load = {{ arrival = 'closed', outstanding = {outstanding}, payload = '{PAYLOAD}B' }}
        network = {{ delay = '250us', client_delay = '50us' }}
        cost = {{ turn = '0us', frame = '0us', kib = '0us' }}
        run = {{ warmup = '100ms', duration = '{duration}' }}"
    ))
}

#[test]
fn messages_bytes_and_round_trips_are_what_the_papers_say() {
    let alone = run_spec(&steady(1, "2s", "auto")).points();
    let full = run_spec(&steady(WINDOW, "120ms", "auto")).points();
    let mut formulas = String::new();
    for protocol in protocols() {
        let Arithmetic { messages, bodies, round_trips, .. } = arithmetic(protocol);
        writeln!(formulas, "| {protocol} | `{messages}` | `{bodies}` | `{round_trips}` |").expect("a String takes all");
        for replicas in REPLICAS {
            let n = replicas as f64;
            for (points, w) in [(&alone, 1.0), (&full, WINDOW as f64)] {
                let cost = point(points, protocol, replicas).cost;
                let sent = (messages.of)(n, w);
                let bytes = sent * Head::BYTES as f64 + (bodies.of)(n, w) * BODY_BYTES as f64;
                assert_agree(cost.messages_per_slot.expect("slots were delivered"), sent);
                assert_agree(cost.bytes_per_slot.expect("slots were delivered"), bytes);
            }
            let commit_ns = point(&alone, protocol, replicas).response_ns.p50 as f64 - CLIENT_ROUND_TRIP_NS;
            assert_agree(commit_ns / ROUND_TRIP_NS, (round_trips.of)(n, 1.0));
        }
    }
    documented("arithmetic", &formulas);
}

#[test]
fn a_notice_of_each_commit_costs_every_protocol_the_same() {
    let points = run_spec(&steady(1, "500ms", "immediate")).points();
    for protocol in [ProtocolName::RAFT, ProtocolName::MULTIPAXOS, ProtocolName::ZAB, ProtocolName::STAR] {
        for replicas in REPLICAS {
            let messages = point(&points, protocol, replicas).cost.messages_per_slot.expect("slots");
            assert_agree(messages, 3.0 * (replicas - 1) as f64);
        }
    }
}

/// With more batches than fit into the window, each waiting batch is sent in the turn that frees its place, and its accepts
/// carry the decision. ZAB still sends a separate COMMIT.
#[test]
fn waiting_batches_piggyback_decisions() {
    let points = run_spec(&steady(2 * WINDOW, "120ms", "immediate")).points();
    for replicas in REPLICAS {
        let messages = |protocol| point(&points, protocol, replicas).cost.messages_per_slot.expect("slots");
        let computed = |protocol| (arithmetic(protocol).messages.of)(replicas as f64, WINDOW as f64);
        assert_agree(messages(ProtocolName::MULTIPAXOS), computed(ProtocolName::RAFT));
        assert_agree(messages(ProtocolName::ZAB), computed(ProtocolName::ZAB));
    }
}

fn point(points: &[PointRecord], protocol: ProtocolName, replicas: usize) -> &PointRecord {
    let is_it = |point: &&PointRecord| point.axis("protocol") == protocol.name() && point.axes["replicas"] == replicas;
    points.iter().find(is_it).expect("every protocol and size was run")
}

/// Asserts that a measured and a computed value agree within 1 %: histograms are precise to three digits.
fn assert_agree(measured: f64, computed: f64) {
    assert!(
        (measured - computed).abs() <= 0.01 * computed.max(0.1),
        "{measured} was measured, and {computed} computed"
    );
}

/// Rounds of phase 1 and messages per slot, in `bench-configs/paxos-duel.toml`.
#[test]
fn competing_proposers_take_rounds() {
    const PROPOSERS: [usize; 4] = [1, 2, 3, 5];
    let config = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bench-configs/paxos-duel.toml");
    let points = run_spec(&Spec::load(&config, &["repetitions=1".into()]).expect("a bundled config")).points();
    let mut measured = String::new();
    for backoff in ["100us", "400us", "2ms"] {
        let mut row = format!("| {backoff} |");
        for proposers in PROPOSERS {
            let is_it = |point: &&PointRecord| {
                point.axis("backoff") == backoff && point.axes["proposers"] == proposers && point.axes["replicas"] == 5
            };
            let cost = points.iter().find(is_it).expect("it was run").cost;
            let (rounds, messages) = (cost.rounds_per_slot.expect("slots"), cost.messages_per_slot.expect("slots"));
            if proposers == 1 {
                assert_agree(rounds, 1.0);
                assert_agree(messages, (arithmetic(ProtocolName::PAXOS).messages.of)(5.0, 1.0));
            } else {
                assert!(rounds > 1.0, "{proposers} proposers that wait {backoff} never met");
            }
            write!(row, " {rounds:.2}, {messages:.0} |").expect("a String takes all");
        }
        writeln!(measured, "{row}").expect("a String takes all");
    }
    documented("duel", &measured);
}

/// The number of runs in which a leader dies, each with its own seed.
const DEATHS: u64 = 32;
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
const GAP: Duration = Duration::from_millis(10);

/// A client that sends one command every [`GAP`], with the same delay to all replicas, and soon tries the next replica.
fn mortal(protocol: ProtocolName, replicas: usize) -> Spec {
    spec(&format!(
        "cluster = {{ transport = 'sim', protocol = '{protocol}', replicas = {replicas}, election_timeout = '{}s', heartbeat = '100ms' }}
        load = {{ arrival = 'constant', rate = {}, in_flight_limit = 1, resend = '2ms' }}
        network = {{ delay = '100us', client_delay = '0us' }}
        cost = {{ turn = '0us', frame = '0us', kib = '0us' }}
        run = {{ warmup = '100ms', duration = '2500ms' }}",
        ELECTION_TIMEOUT.as_secs(),
        1.0 / GAP.as_secs_f64(),
    ))
}

/// Returns the longest time without an answer after the leader's death, minus the usual time, in election timeouts; `None`
/// if service does not return. All answers are verified.
fn silence(spec: &Spec, seed: u64) -> Option<f64> {
    let point = &spec.points()[0];
    // The times of death are spread over the time between two commands.
    let at = Duration::from_millis(100) + GAP * seed as u32 / DEATHS as u32;
    let dies = Fault::new(at, FaultKind::PowerOff);
    let (outcome, trace) = support::traced(point, spec.run(), seed, &[dies]).expect("it runs");
    trace.verify(point.cluster.machine).expect("what was answered survives");
    let answered = trace.clients.iter().flat_map(|client| &client.asked).map(|asked| asked.answered_ns);
    let mut answered: Vec<_> = answered.filter(|&at| at != Asked::UNANSWERED).collect();
    answered.sort_unstable();
    let longest = answered.windows(2).map(|pair| pair[1] - pair[0]).max().expect("commands were answered");
    let silent = (longest as f64 - GAP.as_nanos() as f64) / ELECTION_TIMEOUT.as_nanos() as f64;
    (outcome.recording.tally.unanswered == 0).then_some(silent)
}

#[test]
fn the_time_without_service_is_what_the_election_timeouts_say() {
    let mut measured = String::new();
    for protocol in protocols() {
        for replicas in REPLICAS {
            let spec = mortal(protocol, replicas);
            let row = silence_cells(protocol, replicas, (0..DEATHS).map(|seed| silence(&spec, seed)));
            if replicas == SHOWN_REPLICAS {
                writeln!(measured, "| {protocol} |{row}").expect("a String takes all");
            }
        }
    }
    documented("silence", &measured);
}

/// With different delays, followers notice the leader's death and receive votes at different times.
#[test]
fn zab_waits_once_for_a_better_vote_over_links_that_differ() {
    for replicas in [3, 5] {
        let spec = spec(&format!(
            "cluster = {{ transport = 'sim', protocol = 'zab', replicas = {replicas}, election_timeout = '1s', heartbeat = '400ms' }}
            load = {{ arrival = 'constant', rate = 100, resend = '50ms' }}
            network = {{ round_trips = 'a-b 12ms, a-c 20ms, b-c 30ms' }}
            run = {{ warmup = '100ms', duration = '3s' }}"
        ));
        for seed in 0..DEATHS {
            let silent = silence(&spec, seed).expect("service returns");
            // A timeout, 200 ms, and some round trips over the slowest link.
            assert!((1.1..1.2 + 6.0 * 0.03).contains(&silent), "{replicas} replicas, seed {seed}: {silent} s");
        }
    }
}

fn silence_cells(protocol: ProtocolName, replicas: usize, mut silences: impl Iterator<Item = Option<f64>>) -> String {
    let Some(formula) = arithmetic(protocol).silence else {
        assert_eq!(silences.next(), Some(None), "{protocol} survives its leader");
        return " for ever | for ever | for ever |".into();
    };
    let silences: Vec<f64> = silences.map(|each| each.expect("service returns")).collect();
    let (mean, longest) = (mean(&silences), silences.iter().copied().fold(0.0, f64::max));
    let computed = (formula.of)(replicas as f64, 1.0);
    // Four standard errors, plus the time to find the new leader.
    let slack = 4.0 * deviation(&silences) / (silences.len() as f64).sqrt() + 0.02;
    assert!((mean - computed).abs() < slack, "{protocol} of {replicas}: {mean}, and not {computed}");
    format!(" `{formula}` = {computed:.2} | {mean:.2} | {longest:.2} |")
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

/// Returns the sample standard deviation.
fn deviation(values: &[f64]) -> f64 {
    let mean = mean(values);
    (values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (values.len() - 1) as f64).sqrt()
}

/// Compares `rows` with a table in `docs/protocols/consensus.md`, or writes them there.
fn documented(table: &str, rows: &str) {
    static PAGE: Mutex<()> = Mutex::new(());
    let _one_at_a_time = PAGE.lock().unwrap_or_else(PoisonError::into_inner);
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/protocols/consensus.md");
    let page = std::fs::read_to_string(&path).expect("docs/protocols/consensus.md");
    let (before, rest) = page.split_once(&format!("<!-- {table} -->\n")).expect("where the table begins");
    let (old, after) = rest.split_once("\n\n").expect("an empty line after the table");
    let head = old.lines().take(2);
    let new = head.chain(rows.lines()).collect::<Vec<_>>().join("\n");
    if std::env::var_os("UPDATE").is_some() {
        let page = format!("{before}<!-- {table} -->\n{new}\n\n{after}");
        std::fs::write(&path, page).expect("docs/protocols/consensus.md can be written");
    } else {
        assert_eq!(old, new, "docs/protocols/consensus.md is out of date: run this test with UPDATE=1");
    }
}
