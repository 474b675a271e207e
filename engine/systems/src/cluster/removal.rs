//! Removes a point's keys from a running cluster: when the point ends, or later, with the command that the run has printed.

use std::fmt::{self, Write as _};
use std::io;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use quorumbench_config::spec::Point;
use quorumbench_config::text::console::note_with_command;
use quorumbench_config::text::{program, set_option, shell_word};
use quorumbench_harness::cluster::real::head_start;
use quorumbench_harness::cluster::reports::control::Control;
use quorumbench_harness::cluster::reports::system::TrialFindings;
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::error::DriveError;

use super::members::Drivers;
use super::service::Service;
use super::upkeep::{KeyPresence, Upkeep};
use super::{Origin, SystemCluster};
use crate::adapter::growth::{Growth, KeyNumbers, write_bytes};
use crate::described::encoding::key_text;

/// The keys that one point may have written to a described system. Its text is `RUN:COUNT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrittenKeys {
    /// The id in their names.
    run: u64,
    count: u64,
}

impl FromStr for WrittenKeys {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = |(run, count): (&str, &str)| {
            Some(Self { run: u64::from_str_radix(run, 16).ok()?, count: count.parse().ok()? })
        };
        let keys = text.split_once(':').filter(|(run, _)| run.len() == 16).and_then(parse);
        keys.ok_or("write it as the run has printed it, such as 00c0ffee00c0ffee:1200")
    }
}

impl fmt::Display for WrittenKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}:{}", self.run, self.count)
    }
}

/// Removes the keys that an earlier run has left in the running cluster of a described system.
///
/// # Errors
/// The point has no such cluster, or that does not take the requests.
pub fn remove_keys(point: &Point, keys: WrittenKeys) -> Result<(), DriveError> {
    let failed = DriveError::at(point.cluster.protocol.name());
    if !point.is_attached() || !point.has_own_wire() {
        return Err(failed(io::Error::other("--remove-keys needs a system of --system, with its `endpoints`")));
    }
    let control = Control::new(head_start::clock(point));
    let origin = Origin::Fresh(keys.run);
    let mut cluster = SystemCluster::new(point, &control, Network::default(), TrialFindings::default(), origin, None)
        .map_err(failed)?;
    let service = Arc::get_mut(&mut cluster.service).expect("no thread has started");
    service.key_numbers = Some(Mutex::new(KeyNumbers::new(keys.count)));
    cluster.form(&mut || true).map_err(failed)?;
    cluster.upkeep_after_load().and_then(|mut upkeep| upkeep.remove_each_key(KeyPresence::Unknown)).map_err(failed)
}

impl SystemCluster {
    /// Removes the point's keys, if it has written any to a running cluster.
    pub(super) fn remove_keys(&mut self) -> io::Result<()> {
        let service = self.service.clone();
        let (has_keys, has_root) =
            (service.has_keys.swap(false, Ordering::Relaxed), std::mem::take(&mut self.has_root));
        if !service.point.is_attached() || !has_keys && !has_root {
            return Ok(());
        }
        let mut removed = self.upkeep_after_load().and_then(|mut upkeep| upkeep.remove(has_keys, has_root));
        let deposed = service.board.lock().deposed_leader().filter(|_| service.point.has_own_wire());
        if let (Ok(()), Some(deposed)) = (&removed, deposed) {
            // A deposed leader does not replicate its successor's deletions.
            removed = self.patient_upkeep().at(deposed).remove(has_keys, has_root).map_err(|error| {
                io::Error::other(format!(
                    "the deposed leader {} still has them: {error}",
                    service.addresses[deposed].name
                ))
            });
        } else if removed.is_ok() && has_keys && service.may_hide_a_leader() {
            removed = self.remove_keys_behind_balancer();
        }
        removed.map_err(|error| {
            let keys = keys_text(&service.point, service.layout.prefix.trim_end_matches('/'));
            let command = command(&service, service.written_keys());
            command.iter().for_each(|command| note_with_command("note: this removes the keys that are left:", command));
            io::Error::other(format!("the keys {keys} could not be removed: {error}"))
        })
    }

    /// Waits until the cluster can take deletions. A driver may send them to a deposed leader, which would lose them.
    fn upkeep_after_load(&mut self) -> io::Result<Upkeep<'_>> {
        // A driver that has ended must still remove the keys.
        self.start_drivers(&mut || true)?;
        match self.await_single_leader()? {
            Some(doubt) if self.drivers.is_some() => Err(io::Error::other(doubt)),
            _ => Ok(self.patient_upkeep()),
        }
    }

    /// Removes the keys again over new connections, since the old ones may lead to a deposed leader, whose deletions are lost.
    /// The balancer may send the new ones there too, which nothing shows, so this also prints the command for later.
    fn remove_keys_behind_balancer(&mut self) -> io::Result<()> {
        if self.drivers.is_some() || self.service.has_table() {
            self.drivers.iter_mut().for_each(Drivers::stop);
            self.upkeep_after_load()?.remove_each_key(KeyPresence::Unknown)?;
        } else {
            self.upkeep_after_load()?.remove_remaining_keys()?;
        }
        if let Some(command) = command(&self.service, self.service.written_keys()) {
            let line = "note: a load balancer can hide a new leader that still has the keys; after a failover, this removes them:";
            note_with_command(line, &command);
        }
        Ok(())
    }
}

/// Prints the command that removes all keys that a point may write, since a killed run cannot do that.
///
/// Unless there is a table to drop, that command reads each key that the run could have written. With the default
/// `max_bytes`, this takes a minute or more.
pub(super) fn announce(service: &Service, growth: Growth) {
    let Service { point, guard, .. } = service;
    let max_writes =
        guard.allowance().map_or(u64::MAX, |(bytes, _)| bytes / write_bytes(point, point.payloads().smallest()));
    let max_keys = if growth.has_inserts { max_writes } else { max_writes.min(point.load.keys.count()) };
    if let Some(command) = command(service, max_keys) {
        note_with_command("note: if the run is killed, this removes its keys:", &command);
    }
}

/// Returns the command that removes the point's keys, of which there are at most `count`; `None` if none is known.
pub(super) fn command(service: &Service, count: u64) -> Option<String> {
    let Service { point, info, layout, .. } = service;
    let Some(description) = info.description.filter(|description| description.has_own_wire()) else {
        return info.removal_below(layout.prefix.trim_end_matches('/'));
    };
    let file = shell_word(&description.file.path.display().to_string());
    let mut command = format!("{} run system-drill --system {file}", program::name());
    for (name, value) in point.changed_settings() {
        let _ = write!(command, " {}", set_option(&format!("{}.{name}", description.name), &value));
    }
    Some(format!("{command} --remove-keys {}", WrittenKeys { run: layout.run, count }))
}

/// Returns the words that follow "the keys", for those below a path.
pub(crate) fn keys_text(point: &Point, path: &str) -> String {
    if point.has_own_wire() { format!("named {}-*", key_text(path)) } else { format!("below {path}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_keys_read_back_from_their_text_and_from_no_other() {
        let keys = WrittenKeys { run: 0xc0_ffee, count: 1200 };
        assert_eq!(keys.to_string().parse(), Ok(keys));
        for text in
            ["", "c0ffee:1", "0000000000c0ffee", "0000000000c0ffee:-1", "000000000*c0ffee:1", "0000000000c0ffeé:1"]
        {
            assert!(text.parse::<WrittenKeys>().is_err(), "{text}");
        }
    }
}
