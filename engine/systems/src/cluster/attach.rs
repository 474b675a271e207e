//! A user's own cluster: reaching its endpoints, and deciding whether it can be measured.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

use parking_lot::Mutex;
use quorumbench_config::spec::{OperationKind, Point};
use quorumbench_config::text::console::note;
use quorumbench_config::text::{mib_text, thousands, three_digits};

use super::board::{FIRST_QUESTIONS, WatchedMember};
use super::service::Service;
use crate::adapter::SystemSettings;
use crate::adapter::address::{MemberAddress, WrittenEndpoint};
use crate::adapter::growth::{Growth, write_bytes};
use crate::adapter::keys::PLAINTEXT_PASSWORD;
use crate::adapter::secret::user;
use crate::adapter::tls::{SslMode, has_tls, tls_config, tls_of};
use crate::described::description::Description;
use crate::info::SystemInfo;

/// Finds the members that a user's `endpoints` name. Some of them may be down.
pub(super) fn reach(point: &Point, info: SystemInfo) -> io::Result<Vec<MemberAddress>> {
    check_plaintext(point).map_err(io::Error::other)?;
    let tls = tls_of(point).map_err(io::Error::other)?;
    let (mut addresses, mut failures) = (Vec::new(), Vec::new());
    for text in point.endpoints() {
        let endpoint = WrittenEndpoint::parse(text, info.facts.usual_port).map_err(io::Error::other)?;
        let failed = |error| {
            io::Error::other(format!(
                "cannot connect to {endpoint}: {error}; correct `{}.endpoints`",
                point.cluster.protocol
            ))
        };
        let (address, error) = endpoint.reach(tls.as_ref());
        addresses.push(address);
        failures.extend(error.map(failed));
    }
    if failures.len() == addresses.len() {
        return Err(failures.swap_remove(0));
    }
    match SslMode::of(point) {
        // If one server offers TLS, all must have it, so that no later connection can be downgraded.
        Some(SslMode::Auto) if tls.is_none() && addresses.iter().any(|it| it.offers_tls().unwrap_or(false)) => {
            let config = tls_config(point).map_err(io::Error::other)?;
            for address in &mut addresses {
                address.tls = address.endpoint.as_ref().map(|endpoint| (config.clone(), endpoint.host.clone()));
                address.requests_tls = true;
            }
        }
        Some(_) => addresses.iter_mut().for_each(|address| address.requests_tls = tls.is_some()),
        None => {}
    }
    Ok(addresses)
}

/// Refuses to send a password to another machine in plain text.
pub(in super::super) fn check_plaintext(point: &Point) -> Result<(), String> {
    let reveals_password = match Description::of(point).filter(|description| description.has_own_wire()) {
        Some(description) => description.reveals_password(point),
        None => user(&point.settings).is_some() && point.settings.switch(PLAINTEXT_PASSWORD).is_ok(),
    };
    if !reveals_password || has_tls(point) || SystemSettings::of(point).allows_plaintext_password() {
        return Ok(());
    }
    let system = point.cluster.protocol;
    Err(format!(
        "`{system}.endpoints` has no TLS, so the password would cross the network in plain text; set `{system}.ca` or write \
         https, leave the password out if the cluster needs none, or allow it with --set {system}.{PLAINTEXT_PASSWORD}=true"
    ))
}

/// Returns whether all endpoints were asked, and some serve. A member that knows a leader shows that a majority is up.
///
/// # Errors
/// No endpoint can serve, or they are of several clusters.
pub(super) fn serves(service: &Service) -> io::Result<bool> {
    let board = service.board.lock();
    let has_failed = |member: &WatchedMember| {
        let is_unreachable = member.error.as_ref().is_some_and(|error| error.kind() != ErrorKind::Other);
        // A driver's first connections may take longer than its status.
        member.is_passed_over() || is_unreachable && (member.asked >= FIRST_QUESTIONS || !service.point.has_driver())
    };
    let are_asked = board.members.iter().all(|member| member.asked >= FIRST_QUESTIONS || has_failed(member));
    // A refusal says more than the silence of a member that is down, or than a follower, which takes no writes.
    let refusal = board.members.iter().position(|member| member.error.is_some() && member.is_passed_over());
    let lacks_leader = are_asked
        && (service.point.has_driver() || service.info.needs_leader && !board.is_routed)
        && board.leader.is_none();
    if board.members.iter().all(has_failed) || refusal.is_some() && lacks_leader {
        let id = refusal.unwrap_or_default();
        return Err(failure(service, &service.addresses[id], board.members[id].error.as_ref()));
    }
    let clusters: BTreeSet<u64> = board.serving().map(|id| board.members[id].status.cluster_id).collect();
    if clusters.len() > 1 {
        return Err(io::Error::other("the endpoints belong to different clusters"));
    }
    Ok(!clusters.is_empty() && are_asked)
}

fn failure(service: &Service, address: &MemberAddress, error: Option<&io::Error>) -> io::Error {
    let (name, table) = (&address.name, service.point.cluster.protocol);
    let tls = match has_tls(&service.point) {
        _ if service.point.settings.text("ca").is_err() => String::new(),
        false => format!(", and set `{table}.ca` if it has TLS"),
        true => format!(
            ", leave `{table}.ca` out and ask for no TLS if it has none, and set `{table}.cert` if it requires one"
        ),
    };
    io::Error::other(match error {
        None => format!("{name} is a learner, which takes no writes; add a voting member to `{table}.endpoints`"),
        Some(error)
            if error.kind() == ErrorKind::PermissionDenied && address.requests_tls && !has_tls(&service.point) =>
        {
            format!("{name}: {error} (the server offers TLS, which `{table}.sslmode=disable` declines)")
        }
        Some(error) if error.kind() == ErrorKind::PermissionDenied => format!("{name}: {error}"),
        Some(error) => format!("{name}: {error}; use a client port of {table}{tls}"),
    })
}

/// Prints the limit that a point has found, unless an earlier point had the same.
pub(super) fn tell_limit(service: &Service, growth: Growth) {
    static TOLD: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let Some((bytes, limit)) = service.guard.allowance() else { return };
    if !TOLD.lock().insert(limit.clone()) {
        return;
    }
    let Service { point, info, guard, .. } = service;
    let system = point.cluster.protocol;
    let (who, what) = if info.keeps_versions { ("the run", "database") } else { ("a point", "memory") };
    let added = mib_text(bytes);
    // A described system tells no limit, so the note before the run has said all that is known.
    if info.description.is_none() {
        note(&format!(
            "note: {who} may add {added} to the {what} of each member of {system}, which keeps it within {limit}"
        ));
    }
    if growth.total.is_some() {
        return;
    }
    let value_bytes = point.payloads().mean();
    let writes = bytes / write_bytes(point, value_bytes);
    let max_writes = guard.max_writes();
    if let Some((writes, key)) = max_writes.or(info.keeps_versions.then_some((writes, "max_bytes"))) {
        let write_share = 1.0 - point.shares().of(OperationKind::Read);
        let time = match point.load.arrival.rate().map(|rate| writes as f64 / (rate * write_share)) {
            Some(seconds @ 120.0..) => format!(", which take {} minutes at this rate", thousands(seconds / 60.0)),
            Some(seconds) => format!(", which take {} s at this rate", three_digits(seconds)),
            None => String::new(),
        };
        note(&format!("note: `{system}.{key}` stops the run after at most {} writes{time}", thousands(writes as f64)));
    }
    if max_writes.is_none() && info.keeps_versions && info.description.is_none() {
        let keys = if growth.has_inserts { writes } else { growth.keys.min(writes) };
        let memory = mib_text(info.memory.estimate(keys, writes, value_bytes));
        note(&format!(
            "note: that many writes take up to {memory} of a member's memory; if it has less to spare, set `{system}.max_bytes`"
        ));
    }
}
