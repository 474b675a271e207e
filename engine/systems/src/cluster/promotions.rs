//! Terms for a system whose servers have none, such as Valkey. A promoted replica draws a new replication id, so the run counts those.

use std::collections::BTreeMap;

use quorumbench_protocols::Nanos;

use crate::adapter::{MemberStatus, Replication};

#[derive(Debug)]
pub(super) struct Promotions {
    /// The term of each replication id that a primary has told.
    terms: BTreeMap<u64, u64>,
    /// The last state and the term of each endpoint.
    endpoints: Vec<(Option<Replication>, u64)>,
    /// The time until which the primary behind a single address may be a deposed one.
    doubted_until: Nanos,
}

impl Promotions {
    pub(super) fn new(endpoints: usize) -> Self {
        Self { terms: BTreeMap::new(), endpoints: vec![(None, 1); endpoints], doubted_until: Nanos::ZERO }
    }

    /// Gives a status its term. A deposed primary keeps its lower one, also through a restart.
    pub(super) fn note(&mut self, now: Nanos, endpoint: usize, status: &mut MemberStatus) {
        let Some(new) = status.replication else { return };
        let has_one_address = self.endpoints.len() == 1;
        let next_term = self.endpoints.iter().map(|&(_, term)| term).max().unwrap_or(0) + 1;
        let (last, term) = &mut self.endpoints[endpoint];
        let old = last.replace(new).unwrap_or(new);
        if !new.is_replica {
            // Behind a single address, a promotion shows only in the new id.
            let is_promoted = old.is_replica || has_one_address && old.id != new.id;
            *term = *self.terms.entry(new.id).or_insert(if is_promoted { next_term } else { *term });
        }
        // The newest primary has turned to an older one, so that leads again.
        if let Some(older) =
            self.terms.get_mut(&new.id).filter(|older| new.is_replica && **older < *term && *term + 1 == next_term)
        {
            *older = next_term;
        }
        status.term = *term;
        // There, the loss of a replica is the only sign of a deposed primary.
        if old.id != new.id {
            self.doubted_until = Nanos::ZERO;
        } else if has_one_address && !new.is_replica && new.replicas < old.replicas {
            self.doubted_until = now + MAX_DEMOTION_NS;
        }
    }

    /// Returns whether the run must not yet read its keys back from the primary.
    pub(super) fn is_in_doubt(&self, now: Nanos) -> bool {
        now < self.doubted_until
    }
}

/// A Sentinel demotes the old primary 10 to 13 s after a failover.
const MAX_DEMOTION_NS: u64 = 14_000_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn term(promotions: &mut Promotions, endpoint: usize, id: u64, is_replica: bool, replicas: u64) -> u64 {
        let mut status =
            MemberStatus { replication: Some(Replication { id, is_replica, replicas }), ..MemberStatus::default() };
        promotions.note(Nanos::ZERO, endpoint, &mut status);
        status.term
    }

    #[test]
    fn a_promoted_replica_outranks_the_old_primary_even_after_its_restart() {
        let promotions = &mut Promotions::new(2);
        let news = [(0, 7, false), (1, 7, true), (1, 8, false), (0, 7, false), (0, 9, false)];
        assert_eq!(
            news.map(|(endpoint, id, is_replica)| term(promotions, endpoint, id, is_replica, 0)),
            [1, 1, 2, 1, 1]
        );
    }

    #[test]
    fn the_old_primary_leads_again_once_the_promoted_one_follows_it() {
        let promotions = &mut Promotions::new(2);
        let news =
            [(0, 7, false), (1, 7, true), (1, 8, false), (1, 8, true), (0, 7, false), (1, 7, true), (0, 7, false)];
        assert_eq!(
            news.map(|(endpoint, id, is_replica)| term(promotions, endpoint, id, is_replica, 0)),
            [1, 1, 2, 2, 1, 2, 3]
        );
    }

    #[test]
    fn behind_one_address_a_primary_that_loses_a_replica_is_in_doubt_until_another_answers() {
        let promotions = &mut Promotions::new(1);
        assert_eq!([2, 1].map(|replicas| term(promotions, 0, 7, false, replicas)), [1, 1]);
        assert!(promotions.is_in_doubt(Nanos::ZERO));
        assert!(term(promotions, 0, 8, false, 0) == 2 && !promotions.is_in_doubt(Nanos::ZERO));
    }
}
