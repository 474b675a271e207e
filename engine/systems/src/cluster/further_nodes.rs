//! The nodes that the endpoints of a running cluster name, and that are no endpoints themselves: other shards, or the primary of
//! Sentinels.

use std::io;
use std::time::{Duration, Instant};

use super::board::WatchedMember;
use super::service::{STATUS_PATIENCE, Service, for_node};
use crate::adapter::address::MemberAddress;
use crate::adapter::connection::MemberConnection;
use crate::adapter::{MemberStatus, SystemRequest};

impl Service {
    /// Asks the primaries among them for their limits, which also shows that they take the login.
    pub(super) fn ask_further_owners(&self) -> io::Result<()> {
        for (index, address) in (self.addresses.len()..).zip(self.directory.further_owners()) {
            let status = self.ask_node(&address, &mut None, STATUS_PATIENCE).map_err(|error| {
                io::Error::other(format!(
                    "the endpoints name the primary {}: {error}; if it is behind a mapped port, list all servers in `{}.endpoints`",
                    address.name, self.point.cluster.protocol
                ))
            })?;
            self.guard.note(index, &status, &MemberStatus::default(), 0);
        }
        Ok(())
    }

    /// Asks them for the topology whenever no endpoint responds, until the service is closed. The only endpoint may be the very node
    /// that has failed.
    pub(super) fn poll_further_nodes(&self) {
        let (mut turn, mut connection) = (0, None);
        while self.pause(0) {
            let now = self.control.clock().now();
            let is_lost = |member: &WatchedMember| {
                member.error.is_some() || member.asked_at.is_some_and(|at| now.saturating_since(at) > MAX_SILENCE_NS)
            };
            if !self.board.lock().members.iter().all(is_lost) {
                continue;
            }
            let nodes = self.directory.further_nodes();
            let Some(address) = nodes.get(turn % nodes.len().max(1)) else { continue };
            let Ok(MemberStatus { topology: Some(mut topology), term, .. }) =
                self.ask_node(address, &mut connection, PATIENCE)
            else {
                (turn, connection) = (turn + 1, None);
                continue;
            };
            topology.own = None;
            self.directory.note(address, term, &topology);
            self.hurry();
        }
    }

    fn ask_node(
        &self,
        address: &MemberAddress,
        kept: &mut Option<MemberConnection>,
        patience: Duration,
    ) -> io::Result<MemberStatus> {
        let session = || self.info.adapter.status_session(&for_node(&self.settings, address));
        let connection = kept.take().map_or_else(|| MemberConnection::open(address, session()), Ok)?;
        let began = Instant::now();
        self.status_in(
            kept.insert(connection).ask(&[SystemRequest::Status], &mut || began.elapsed() > patience)?.remove(0),
        )
    }
}

const MAX_SILENCE_NS: u64 = 250_000_000;
const PATIENCE: Duration = Duration::from_secs(1);
