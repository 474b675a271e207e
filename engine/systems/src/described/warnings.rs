//! Warnings that only a described system can get: what its trial has found.

use quorumbench_harness::cluster::SystemReport;
use quorumbench_harness::diagnosis::doubts::WarningSeverity::Failing;
use quorumbench_harness::diagnosis::doubts::{Repetition, WarningKind, warning};

use super::description::Description;

#[rustfmt::skip]
pub(super) const WARNING_KINDS: &[WarningKind] = &[
    warning("unreplicated", "a described system acknowledged a write while a majority of its members was paused",
        "acknowledge a write only once a majority has it")
        .marks(Failing, "acknowledged writes before replicating them").told("Unreplicated: ").breaks_safety()
        .raised_by(unreplicated),
    warning("local_reads", "a described system served a read while a majority of its members was paused, so it has a lease, or its reads may be stale",
        "ask for consistent reads in the description, or run with --check and a paused leader")
        .told("Local reads: ").raised_by(local_reads),
    warning("serial_server", "a described system handles the requests of a connection one after another, which limits its throughput",
        "handle each line concurrently, and reply in any order")
        .told("Serial server: ").understates("the server handles a connection's requests one after another")
        .raised_by(serial_server),
    warning("no_keep_alive", "a described system closes each HTTP connection after one response, so latencies include a TCP handshake",
        "serve HTTP/1.1 with Content-Length or chunks")
        .raised_by(no_keep_alive),
];

fn unreplicated(repetition: &Repetition<'_>) -> Option<String> {
    let (system, report) = described(repetition)?;
    report.trial.is_unreplicated.then(|| {
        format!(
            "{system} acknowledged a write while a majority of its members was paused, so a failover can lose \
             acknowledged writes"
        )
    })
}

fn local_reads(repetition: &Repetition<'_>) -> Option<String> {
    let (system, report) = described(repetition)?;
    report.trial.has_local_reads.then(|| {
        format!(
            "{system} served a read while a majority of its members was paused, so it has a lease, or its reads may be \
             stale"
        )
    })
}

fn serial_server(repetition: &Repetition<'_>) -> Option<String> {
    let (system, report) = described(repetition)?;
    report.trial.is_serial.then(|| {
        format!(
            "{system} handles the requests of a connection one after another, so its max throughput is a lower \
             bound"
        )
    })
}

fn no_keep_alive(repetition: &Repetition<'_>) -> Option<String> {
    let (system, report) = described(repetition)?;
    report
        .trial
        .closes_connections
        .then(|| format!("{system} closes each connection after one response, so latencies include a TCP handshake"))
}

/// Returns the name and the report of a described system; `None` for any other protocol.
fn described<'a>(repetition: &Repetition<'a>) -> Option<(&'a str, &'a SystemReport)> {
    Some((&Description::of(repetition.point)?.name, repetition.measured.system.as_ref()?))
}
