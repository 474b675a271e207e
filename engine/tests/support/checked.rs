//! Traced runs of a small cluster that is easily disturbed, with clients that often use the same keys.

use quorumbench_config::spec::Spec;
use quorumbench_harness::check::witness::{Claim, Trace};
use quorumbench_harness::cluster::{Fault, FaultKind, Measured};

use super::{PATIENT, UNTIL_ANSWERED, assert_no_hang};

/// The common config, to which each test adds its settings. Its duration is that of virtual time.
pub const CONFIG: &str = "name = 'checked'
    [cluster]
    transport = 'mem'
    machine = 'kv'
    election_timeout = '100ms'
    heartbeat = '20ms'
    [load]
    arrival = 'closed'
    outstanding = 24
    clients = 3
    payload = '12B'
    reads = 0.5
    keys = 'uniform:50'
    resend = '150ms'
    [batch]
    commands = 4
    [run]
    warmup = '50ms'
    duration = '200ms'";

/// Settings for the null machine, which has no reads.
pub const NULL: &[&str] = &["machine=null", "reads=0"];

/// Returns the config with the given settings.
pub fn spec(set: &[&str]) -> Spec {
    super::spec_with(CONFIG, PATIENT, set)
}

/// Runs and traces a single point, and verifies it. Every command sent must be in the order that the check finds.
pub fn checked(set: &[&str], faults: &[Fault]) -> (Measured, Trace) {
    let needs_election = faults.iter().any(|fault| fault.kind != FaultKind::Transfer);
    let spec = super::spec_with(CONFIG, if needs_election { UNTIL_ANSWERED } else { PATIENT }, set);
    let [point] = &spec.points()[..] else { panic!("one point") };
    let (outcome, trace) =
        super::traced(point, spec.run(), 1, faults).unwrap_or_else(|error| panic!("{set:?}: {error}"));
    assert_no_hang(outcome.window_ns);
    let claim = Claim::of(point, outcome.recording.tally.completed);
    let verified = trace
        .verify_claim(point.cluster.machine, claim)
        .unwrap_or_else(|breach| panic!("{set:?}: {breach}: {:?}", outcome.events));
    assert_eq!(verified.commands, outcome.recording.tally.sent, "{set:?}: nothing was left out of the order");
    assert!(verified.commands > 0);
    let lives = 3 + faults.len();
    assert!((3..=lives).contains(&trace.replicas.len()) && trace.clients.len() == 3, "{} lives", trace.replicas.len());
    (outcome, trace)
}
