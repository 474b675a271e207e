//! The log that several consensus groups share, so that one sync makes the records of all of them durable.
//!
//! Each group numbers its records from 1, and the log numbers all records in one sequence. The head of a record names its
//! group. Each group is told in its own numbers how far the log is durable. The log can only be cut before the oldest record
//! that any group needs, so a group without snapshots makes it keep the others' records too. Therefore a group that is far
//! behind the others is asked for a snapshot.
//!
//! After a crash the log is split by group again. If it was cut, it begins in the middle of a group's records. Each group
//! then has a snapshot after the cut, or the cut would not have been made, and all of its records from its first snapshot
//! on. Its earlier records were kept only for other groups, and are ignored.

use std::collections::VecDeque;

use quorumbench_protocols::mutant::{Mutant, Switch};
use quorumbench_protocols::{Lsn, Malformed, Record};

/// The log that all groups of one replica write.
#[derive(Debug)]
pub(super) struct Journal {
    /// Kind of the records that hold snapshots.
    snapshot: Option<u8>,
    /// Records written and not yet taken.
    records: Vec<Record>,
    /// The last record written.
    last: Lsn,
    /// Records that are not yet durable, in order.
    runs: VecDeque<Run>,
    /// State of each group.
    shares: Vec<Share>,
    /// The oldest record that any group needs.
    released: Lsn,
    /// True if `released` has changed since [`take_release`](Self::take_release).
    unsaid: bool,
    pub(super) mutant: Switch,
}

/// Records that one group wrote in one turn.
#[derive(Clone, Copy, Debug)]
struct Run {
    group: usize,
    count: u64,
    /// The last record, in the log's numbers and in the group's.
    last: Lsn,
    own_last: Lsn,
}

/// State of one group in the log.
#[derive(Clone, Debug, Default)]
struct Share {
    /// Positions of the group's snapshots, in the group's numbers and in the log's, from the one that it would restart from.
    snapshots: VecDeque<(Lsn, Lsn)>,
    /// The oldest record that the group needs, in the log's numbers; zero if it needs all.
    needs: Lsn,
}

/// A log's records, split by group.
#[derive(Debug)]
pub struct Split {
    /// Records by group, in the group's numbers.
    pub records: Vec<Vec<Record>>,
    /// The first of these records by group, in the log's numbers; zero if the log was not cut.
    needs: Vec<Lsn>,
    /// Each group's later snapshots in a log that was cut: the group's records before each, and their place in the log.
    later_snapshots: Vec<VecDeque<(usize, Lsn)>>,
    /// The last record of the log.
    last: Lsn,
}

/// Splits the records found after a crash among these groups, which are in ascending order.
///
/// # Errors
/// [`Malformed`] if a record belongs to none of the groups, or if the log was cut and a group has no snapshot in it.
pub fn split(records: Vec<Record>, groups: &[u16], snapshot: Option<u8>) -> Result<Split, Malformed> {
    let cut = records.first().is_some_and(|first| first.lsn > Lsn(1));
    let last = records.last().map_or(Lsn::ZERO, |last| last.lsn);
    let mut split = Split {
        records: vec![Vec::new(); groups.len()],
        needs: vec![Lsn::ZERO; groups.len()],
        later_snapshots: vec![VecDeque::new(); groups.len()],
        last,
    };
    for record in records {
        let foreign = Malformed { kind: record.head.kind, what: "the record belongs to no group of this replica" };
        let group = groups.binary_search(&record.head.group).or(Err(foreign))?;
        let own = &mut split.records[group];
        if cut && own.is_empty() {
            if Some(record.head.kind) != snapshot {
                continue;
            }
            split.needs[group] = record.lsn;
        } else if cut && Some(record.head.kind) == snapshot {
            split.later_snapshots[group].push_back((own.len(), record.lsn));
        }
        own.push(Record { lsn: Lsn(own.len() as u64 + 1), ..record });
    }
    if cut && split.records.iter().any(Vec::is_empty) {
        let kind = snapshot.unwrap_or_default();
        return Err(Malformed { kind, what: "the log was truncated, but one of its groups has no snapshot" });
    }
    Ok(split)
}

impl Split {
    /// Rebuilds each of these groups from its records.
    ///
    /// A log that was cut for another group may begin with a snapshot that this one never relied on, because a crash tore the
    /// slots that are recorded again behind it. The group has then released a later snapshot, and begins with that.
    pub fn recover<N>(
        &mut self,
        groups: &[u16],
        make: impl Fn(u16, &[Record]) -> Result<N, Malformed>,
    ) -> Result<Vec<N>, Malformed> {
        let mut nodes = Vec::new();
        for (index, &group) in groups.iter().enumerate() {
            let mut node = make(group, &self.records[index]);
            while node.is_err() && self.skip_snapshot(index) {
                node = make(group, &self.records[index]);
            }
            nodes.push(node?);
        }
        Ok(nodes)
    }

    /// Drops a group's records before its next snapshot. Returns false if it has none.
    fn skip_snapshot(&mut self, group: usize) -> bool {
        let Some((dropped, place)) = self.later_snapshots[group].pop_front() else { return false };
        self.later_snapshots[group].iter_mut().for_each(|(before, _)| *before -= dropped);
        self.records[group].drain(..dropped);
        self.records[group].iter_mut().zip(1..).for_each(|(record, lsn)| record.lsn = Lsn(lsn));
        self.needs[group] = place;
        true
    }
}

impl Journal {
    /// Creates an empty log.
    pub(super) fn new(groups: usize, snapshot: Option<u8>) -> Self {
        Self::resume(
            &Split {
                records: Vec::new(),
                needs: vec![Lsn::ZERO; groups],
                later_snapshots: Vec::new(),
                last: Lsn::ZERO,
            },
            snapshot,
        )
    }

    /// Continues a log after the records in `split`.
    pub(super) fn resume(split: &Split, snapshot: Option<u8>) -> Self {
        let shares: Vec<_> = split.needs.iter().map(|&needs| Share { needs, ..Share::default() }).collect();
        let released = least(&shares).1;
        let (records, runs) = (Vec::new(), VecDeque::new());
        Self { snapshot, records, last: split.last, runs, shares, released, unsaid: false, mutant: Switch::default() }
    }

    /// Appends the records that a group wrote in a turn.
    pub(super) fn write(&mut self, group: usize, records: &mut Vec<Record>) {
        let Some(own_last) = records.last().map(|last| last.lsn) else { return };
        let count = records.len() as u64;
        for record in records.drain(..) {
            self.last += 1;
            if self.snapshot == Some(record.head.kind) {
                self.shares[group].snapshots.push_back((record.lsn, self.last));
            }
            self.records.push(Record { lsn: self.last, ..record });
        }
        self.runs.push_back(Run { group, count, last: self.last, own_last });
    }

    /// Returns the records written and not yet taken.
    pub(super) fn records(&mut self) -> &mut Vec<Record> {
        &mut self.records
    }

    /// Tells each group, in its own numbers, that the log is durable up to and including `lsn`.
    pub(super) fn durable(&mut self, lsn: Lsn, mut tell: impl FnMut(usize, Lsn)) {
        while let Some(&Run { group, count, last, own_last }) = self.runs.front() {
            let synced = if self.mutant.is(Mutant::G1) { self.last } else { lsn };
            let missing = last.0.saturating_sub(synced.0);
            if missing < count {
                tell(group, own_last - missing);
            }
            if missing > 0 {
                return;
            }
            self.runs.pop_front();
        }
    }

    /// Notes that a group needs nothing before its snapshot at `own`. Returns the group that needs the oldest record if it
    /// is so far behind that this group has released records twice meanwhile.
    ///
    /// # Panics
    /// If the group has no snapshot at `own`.
    pub(super) fn release(&mut self, group: usize, own: Lsn) -> Option<usize> {
        let share = &mut self.shares[group];
        let earlier = share.snapshots.partition_point(|(snapshot, _)| *snapshot < own);
        share.snapshots.drain(..earlier);
        let at = share.snapshots.front().filter(|(snapshot, _)| *snapshot == own);
        let &(_, place) = at.expect("a journal is truncated only at a snapshot that it contains");
        let before = std::mem::replace(&mut share.needs, place);
        let (laggard, needs) = if self.mutant.is(Mutant::G2) { (group, place) } else { least(&self.shares) };
        if needs > self.released {
            (self.released, self.unsaid) = (needs, true);
        }
        (needs < before).then_some(laggard)
    }

    /// Returns the new start of the log, if it has changed since the last call.
    pub(super) fn take_release(&mut self) -> Option<Lsn> {
        std::mem::take(&mut self.unsaid).then_some(self.released)
    }
}

/// Returns the group that needs the oldest record, and that record.
fn least(shares: &[Share]) -> (usize, Lsn) {
    let needs = shares.iter().map(|share| share.needs).enumerate();
    needs.min_by_key(|&(_, needs)| needs).unwrap_or((0, Lsn::ZERO))
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::{Head, Payload};

    use super::*;

    const SLOT: u8 = 1;
    const SNAPSHOT: u8 = 2;

    /// Returns records of a group, numbered from `first`.
    fn written(group: u16, first: u64, kinds: &[u8]) -> Vec<Record> {
        let record = |(lsn, &kind)| Record {
            lsn: Lsn(lsn),
            head: Head { kind, group, ..Head::default() },
            body: Payload::EMPTY,
        };
        (first..).zip(kinds).map(record).collect()
    }

    fn told(journal: &mut Journal, lsn: u64) -> Vec<(usize, u64)> {
        let mut told = Vec::new();
        journal.durable(Lsn(lsn), |group, lsn| told.push((group, lsn.0)));
        told
    }

    #[test]
    fn records_are_in_one_row_and_durable_in_each_groups_numbers() {
        let mut journal = Journal::new(3, Some(SNAPSHOT));
        journal.write(2, &mut written(2, 1, &[SLOT, SLOT, SLOT]));
        journal.write(0, &mut written(0, 1, &[SLOT]));
        journal.write(1, &mut Vec::new());
        journal.write(2, &mut written(2, 4, &[SLOT, SLOT]));
        let row: Vec<_> = journal.records().drain(..).map(|record| (record.lsn.0, record.head.group)).collect();
        assert_eq!(row, [(1, 2), (2, 2), (3, 2), (4, 0), (5, 2), (6, 2)]);
        assert_eq!(told(&mut journal, 0), []);
        assert_eq!(told(&mut journal, 2), [(2, 2)], "in the middle of what one wrote");
        assert_eq!(told(&mut journal, 5), [(2, 3), (0, 1), (2, 4)]);
        assert_eq!(told(&mut journal, 6), [(2, 5)]);
        assert_eq!(told(&mut journal, 6), []);
    }

    #[test]
    fn the_log_goes_up_to_what_the_last_group_needs_and_who_lags_is_told() {
        let mut journal = Journal::new(2, Some(SNAPSHOT));
        journal.write(0, &mut written(0, 1, &[SLOT, SNAPSHOT, SLOT]));
        journal.write(1, &mut written(1, 1, &[SLOT]));
        journal.write(0, &mut written(0, 4, &[SNAPSHOT, SNAPSHOT]));
        assert_eq!(journal.release(0, Lsn(2)), None);
        assert_eq!(journal.take_release(), None, "group 1 needs its first record");
        assert_eq!(journal.release(0, Lsn(4)), Some(1), "which has let go of nothing while the other did twice");
        journal.write(1, &mut written(1, 2, &[SNAPSHOT]));
        assert_eq!(journal.release(1, Lsn(2)), None);
        assert_eq!((journal.take_release(), journal.take_release()), (Some(Lsn(5)), None));
        assert_eq!(journal.release(0, Lsn(5)), None);
        assert_eq!(journal.take_release(), Some(Lsn(6)));
    }

    #[test]
    fn a_group_begins_with_a_later_snapshot_if_its_first_one_is_incomplete() {
        let row = written(0, 5, &[SNAPSHOT, SLOT, SNAPSHOT, SLOT, SNAPSHOT]);
        let mut cut = split(row, &[0], Some(SNAPSHOT)).expect("a cut");
        let gap = Malformed { kind: SLOT, what: "a gap" };
        let first_records =
            cut.recover(&[0], |_, records| if records.len() == 3 { Ok(records[0].lsn) } else { Err(gap) });
        assert_eq!((first_records, cut.needs[0]), (Ok(vec![Lsn(1)]), Lsn(7)));
        assert_eq!(cut.recover(&[0], |_, _| Err::<(), _>(gap)), Err(gap));
    }

    #[test]
    fn a_log_is_split_as_it_was_put_together() {
        let mut journal = Journal::new(2, Some(SNAPSHOT));
        journal.write(0, &mut written(0, 1, &[SLOT, SNAPSHOT]));
        journal.write(1, &mut written(1, 1, &[SLOT, SLOT]));
        journal.write(0, &mut written(0, 3, &[SLOT]));
        journal.write(1, &mut written(1, 3, &[SNAPSHOT, SLOT]));
        let row = std::mem::take(journal.records());
        let kinds = |split: &Split| {
            split
                .records
                .iter()
                .map(|own| own.iter().map(|each| each.head.kind).collect::<Vec<_>>())
                .collect::<Vec<_>>()
        };
        let whole = split(row.clone(), &[0, 1], Some(SNAPSHOT)).expect("its own records");
        assert_eq!(kinds(&whole), [vec![SLOT, SNAPSHOT, SLOT], vec![SLOT, SLOT, SNAPSHOT, SLOT]]);
        assert!(whole.records.iter().all(|own| own.iter().zip(1..).all(|(record, lsn)| record.lsn == Lsn(lsn))));

        // Cut at group 0's snapshot: group 1's records before its own snapshot remain in the log, but are ignored.
        let cut = split(row[1..].to_vec(), &[0, 1], Some(SNAPSHOT)).expect("a cut");
        assert_eq!(kinds(&cut), [vec![SNAPSHOT, SLOT], vec![SNAPSHOT, SLOT]]);
        let mut again = Journal::resume(&cut, Some(SNAPSHOT));
        again.write(1, &mut written(1, 3, &[SLOT]));
        assert_eq!(again.records()[0].lsn, Lsn(8), "it goes on behind the last");
        assert_eq!(told(&mut again, 8), [(1, 3)]);
        again.write(0, &mut written(0, 3, &[SNAPSHOT]));
        assert_eq!((again.release(0, Lsn(3)), again.take_release()), (None, Some(Lsn(6))), "now group 1 keeps it");

        assert!(split(row[2..].to_vec(), &[0, 1], Some(SNAPSHOT)).is_err(), "no snapshot of group 0");
        assert!(split(row, &[0], Some(SNAPSHOT)).is_err(), "there is no group 1");
    }
}
