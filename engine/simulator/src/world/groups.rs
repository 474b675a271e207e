//! The checks after a replica's turn, for each of its consensus groups.

use std::borrow::Cow;

use quorumbench_protocols::{Head, NodeId, Transmit};

use super::World;
use crate::checked_protocol::CheckedProtocol;
use crate::checks::{Violation, property};
use crate::variant::Variant;

impl<P: CheckedProtocol> World<P> {
    /// Runs a check for each group.
    pub(super) fn in_each_group(
        &mut self,
        mut check: impl FnMut(&mut Self, usize) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        (0..self.checks.len()).try_for_each(|group| {
            let checked = check(self, group);
            self.in_group(group, checked)
        })
    }

    /// Names the group in a violation, if there are several.
    pub(super) fn in_group(&self, group: usize, checked: Result<(), Violation>) -> Result<(), Violation> {
        match checked {
            Err(violation) if self.variant.groups > 1 => {
                Err(Violation { detail: format!("in group {group}, {}", violation.detail), ..violation })
            }
            checked => checked,
        }
    }

    /// Checks a group's part of the frames and records of a turn of `id`.
    pub(super) fn check_output(&mut self, id: NodeId, group: usize, outgoing: &[Transmit]) -> Result<(), Violation> {
        let at = id.0 as usize;
        let mut sent = of_group(self.variant, group, outgoing, |transmit| &transmit.head);
        let node = &mut self.replicas[at].nodes_mut()[group];
        if let Some(frames) = node.protocol_mut().frames.as_mut().map(std::mem::take) {
            self.relay_checks[group].on_unwrapped(id, &frames.unwrapped)?;
            if node.leads() {
                self.relay_checks[group].on_wrapped(id, &frames.sent, &sent)?;
            } else {
                self.relay_checks[group].on_following(id);
            }
            sent = frames.sent.into();
        }
        let running = self.replicas[at].running().expect("a replica that took a turn is running");
        let records = of_group(self.variant, group, running.records(), |record| &record.head);
        if !records.is_empty() {
            self.checks[group].on_records::<P>(at, &records)?;
            self.referee.iter_mut().try_for_each(|referee| referee.on_records(id, &records))?;
        }
        self.checks[group].on_transmits::<P>(at, &sent)?;
        self.referee.iter_mut().try_for_each(|referee| referee.on_transmits(id, &sent))
    }

    /// Checks what a turn of `id` has changed in a group.
    pub(super) fn check_state(&mut self, id: NodeId, group: usize) -> Result<(), Violation> {
        let at = id.0 as usize;
        let node = &mut self.replicas[at].nodes_mut()[group];
        self.coverage += std::mem::take(&mut node.protocol_mut().coverage);
        self.coverage.applied_bursts += u64::from(node.machine_mut().settle());
        let mut deliveries = std::mem::take(&mut node.protocol_mut().deliveries);
        let mut given = std::mem::take(&mut node.machine_mut().given);
        self.checks[group].after_turn(at, &node.protocol().protocol, &mut deliveries, &mut given)?;
        node.protocol_mut().deliveries = deliveries;
        node.machine_mut().given = given;
        if let Some(counter) = &node.machine().counter {
            self.checks[group].on_counted(at, node.delivered(), counter.applied())?;
        }
        match node.protocol_mut().malformed.take() {
            None => Ok(()),
            Some(malformed) => Err(Violation::new(property::WELL_FORMED, format!("{id} rejects a frame: {malformed}"))),
        }
    }
}

/// Returns the frames or records of a group.
pub(super) fn of_group<T: Clone>(variant: Variant, group: usize, all: &[T], head: fn(&T) -> &Head) -> Cow<'_, [T]> {
    if variant.groups == 1 {
        return all.into();
    }
    all.iter().filter(|each| usize::from(head(each).group) == group).cloned().collect()
}
