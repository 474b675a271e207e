//! Decides a register without a search, if each read is known to come from one write (Gibbons & Korach, *Testing shared memories*,
//! SIAM Journal on Computing 26(4), 1997, section 4).
//!
//! In any valid order, a write and its reads stand together. Their *zone* lies between their first return and their last invocation.
//! One zone must come before another if its first return precedes the other's last invocation. An order exists unless two zones must
//! each come before the other. Finding such a pair takes n log n steps.
//!
//! A value with several writes, such as one that was sent again, leaves the source of its reads open. Each read is then given to the
//! last of those writes that it could have seen. An order that follows from this guess is valid, but a conflict proves nothing.

use std::ops::Range;

/// An operation on a register that took effect, or a write that may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Access {
    /// A number that only equal values share; `None` for an absent key.
    pub value: Option<u64>,
    pub is_read: bool,
    pub invoke_ns: u64,
    /// [`u64::MAX`] for a write that may take effect at any time, or never.
    pub return_ns: u64,
}

/// A write with its reads. Indices are those of the sorted accesses.
#[derive(Clone, Debug)]
pub(super) struct Zone {
    /// All accesses of its value.
    pub(super) of_value: Range<usize>,
    /// `None` for the absence with which a key begins.
    pub(super) write: Option<usize>,
    /// The access that is invoked last.
    pub(super) last: usize,
    /// `None` stands for the time before all accesses.
    pub(super) first_return_ns: Option<u64>,
    pub(super) last_invoke_ns: Option<u64>,
    /// True if no other write has its value.
    pub(super) is_unique: bool,
}

/// Returns true if the zones show that a register's accesses are linearizable. False may be a wrong guess, which
/// [`check`](super::check) tells from a violation.
pub fn have_order(accesses: &mut [Access]) -> bool {
    accesses.sort_unstable();
    of(accesses).is_some_and(|zones| conflict(zones.iter()).is_none())
}

/// Returns the zones of sorted accesses; `None` if a read returns before any write of its value begins.
pub(super) fn of(accesses: &[Access]) -> Option<Vec<Zone>> {
    let mut zones: Vec<Zone> = Vec::with_capacity(accesses.len());
    let mut start = 0;
    for alike in accesses.chunk_by(|a, b| a.value == b.value) {
        let of_value = start..start + alike.len();
        let writes = &alike[..alike.partition_point(|access| !access.is_read)];
        let is_initial = alike[0].value.is_none();
        let zone = |write: Option<usize>| Zone {
            of_value: of_value.clone(),
            write,
            last: write.unwrap_or(start),
            first_return_ns: write.map(|write| accesses[write].return_ns),
            last_invoke_ns: write.map(|write| accesses[write].invoke_ns),
            is_unique: writes.len() + usize::from(is_initial) == 1,
        };
        let first = zones.len();
        zones.extend(is_initial.then(|| zone(None)));
        zones.extend((start..start + writes.len()).map(Some).map(zone));
        for (index, read) in of_value.clone().zip(alike).skip(writes.len()) {
            let begun = usize::from(is_initial) + writes.partition_point(|write| write.invoke_ns <= read.return_ns);
            let zone = &mut zones[first + begun.checked_sub(1)?];
            zone.first_return_ns = zone.first_return_ns.min(Some(read.return_ns));
            if Some(read.invoke_ns) > zone.last_invoke_ns {
                (zone.last, zone.last_invoke_ns) = (index, Some(read.invoke_ns));
            }
        }
        start = of_value.end;
    }
    Some(zones)
}

/// Finds two zones that must each come before the other.
pub(super) fn conflict<'a>(zones: impl Iterator<Item = &'a Zone>) -> Option<[&'a Zone; 2]> {
    let mut zones: Vec<&Zone> = zones.collect();
    zones.sort_unstable_by_key(|zone| zone.first_return_ns);
    // The first returns in order, each with the zone up to there that is invoked last.
    let mut earlier: Vec<(Option<u64>, &Zone)> = Vec::with_capacity(zones.len());
    for zone in zones {
        let latest = earlier.last().map_or(zone, |&(_, latest)| latest);
        // Most zones need no bisection.
        if zone.first_return_ns < latest.last_invoke_ns {
            let before = earlier.partition_point(|&(first_return_ns, _)| first_return_ns < zone.last_invoke_ns);
            if let Some(&(_, rival)) = earlier[..before].last()
                && zone.first_return_ns < rival.last_invoke_ns
            {
                return Some([rival, zone]);
            }
        }
        earlier.push((zone.first_return_ns, if latest.last_invoke_ns > zone.last_invoke_ns { latest } else { zone }));
    }
    None
}
