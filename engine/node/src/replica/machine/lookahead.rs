//! Reads the commands of a key-value store, and fetches the memory of many keys at once.

use std::borrow::Borrow;

use quorumbench_protocols::log::Entry;

use super::table::{Lookup, Table};
use crate::load::KvCommand;
use crate::load::batch::{Commands, commands_in_piece};

/// Passes each command of a batch to `apply`, with the lookup of its key.
///
/// Commands go in groups through three loops: one asks for their slots, one for their entries, and one applies them. The
/// loops are short, so that the processor has many cache misses under way.
#[inline(always)]
pub(super) fn for_each<T: Borrow<Table>>(
    mut table: T,
    mut commands: Commands<'_>,
    mut apply: impl FnMut(&mut T, &[u8], Lookup),
) {
    // A single command has no cache misses to overlap, and zeroing `group` would cost more than applying it.
    if commands.left() <= 1 {
        if let Some(command) = commands.next_command() {
            let mut lookup = fetch_slot(table.borrow(), command);
            table.borrow().fetch_entry(&mut lookup);
            apply(&mut table, command, lookup);
        }
        return;
    }
    let mut group = [(&[][..], Lookup::default()); GROUP_COMMANDS];
    loop {
        let mut len = 0;
        while len < GROUP_COMMANDS
            && let Some(command) = commands.next_in_piece()
        {
            group[len] = (command, fetch_slot(table.borrow(), command));
            len += 1;
        }
        group[..len].iter_mut().for_each(|(_, lookup)| table.borrow().fetch_entry(lookup));
        for &(command, lookup) in &group[..len] {
            apply(&mut table, command, lookup);
        }
        if len < GROUP_COMMANDS {
            let Some(command) = commands.next_command() else { return };
            let lookup = fetch_slot(table.borrow(), command);
            apply(&mut table, command, lookup);
        }
    }
}

/// Passes the commands of each slot to `apply`, with the lookups of their keys. All slots share the loops of [`for_each`].
///
/// # Panics
/// If the slots or their commands are more than [`GROUP_COMMANDS`].
#[inline(always)]
pub(super) fn for_each_slot(table: &mut Table, slots: &[Entry], mut apply: impl FnMut(&mut Table, &[(&[u8], Lookup)])) {
    let mut group = [(&[][..], Lookup::default()); GROUP_COMMANDS];
    let mut ends = [0_u8; GROUP_COMMANDS];
    let mut len = 0;
    for (slot, end) in slots.iter().zip(&mut ends[..slots.len()]) {
        for command in commands_in_piece(&slot.body) {
            group[len] = (command, fetch_slot(table, command));
            len += 1;
        }
        *end = len as u8;
    }
    group[..len].iter_mut().for_each(|(_, lookup)| table.fetch_entry(lookup));
    let mut start = 0;
    for &end in &ends[..slots.len()] {
        apply(table, &group[start..end.into()]);
        start = end.into();
    }
}

#[inline(always)]
fn fetch_slot(table: &Table, command: &[u8]) -> Lookup {
    table.fetch_slot(KvCommand::key_in(command))
}

/// The most commands whose memory is fetched together.
pub(crate) const GROUP_COMMANDS: usize = 64;
