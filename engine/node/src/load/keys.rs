//! Draws the keys of one client, among them those that it has inserted.
//!
//! `uniform`, `zipf` and `hotspot` never draw a key that was inserted during the run. With several consensus groups,
//! the key determines the group.

use quorumbench_protocols::Prng;

use super::zipf::Zipf;
use crate::settings::Keys;

/// The keys of a client. Like a process of YCSB, it knows only its own inserts, and only once they are answered.
#[derive(Debug)]
pub struct KeyChooser {
    pattern: Keys,
    zipf: Option<Zipf>,
    /// The number of items that `zipf` has.
    ranks: u64,
    /// Answered inserts in their order, as far as they can be drawn.
    inserted: Vec<u64>,
    /// The number of new keys so far.
    new_keys: u64,
    /// The client's index, the number of clients, and that of consensus groups.
    client: u64,
    clients: u64,
    groups: u64,
}

impl KeyChooser {
    pub fn new(pattern: Keys, client: usize, clients: usize, groups: u16) -> Self {
        let (ranks, exponent) = match pattern {
            Keys::Zipf { count, exponent } | Keys::Latest { count, exponent } => (count, exponent),
            Keys::Scrambled { .. } => (SCRAMBLED_ITEMS, SCRAMBLED_EXPONENT),
            Keys::Uniform { .. } | Keys::Hotspot { .. } => (0, 0.0),
        };
        let zipf = (ranks > 0).then(|| Zipf::new(ranks, exponent));
        let (client, clients, groups) = (client as u64, clients as u64, groups.into());
        Self { pattern, zipf, ranks, inserted: Vec::new(), new_keys: 0, client, clients, groups }
    }

    /// Returns a key that no client has had. A client's new keys belong to the groups in turn.
    pub(super) fn new_key(&mut self) -> u64 {
        let (round, step) = (self.new_keys / self.groups, self.new_keys % self.groups);
        self.new_keys += 1;
        self.pattern.count() + (round * self.clients + self.client) * self.groups + step
    }

    pub(super) fn on_inserted(&mut self, key: u64) {
        match self.pattern {
            Keys::Latest { count, exponent } => {
                self.inserted.push(key);
                if count + self.inserted.len() as u64 > self.ranks {
                    self.ranks *= 2;
                    self.zipf = Some(Zipf::new(self.ranks, exponent));
                }
            }
            Keys::Scrambled { inserted, .. } if self.inserted.len() as u64 <= inserted => self.inserted.push(key),
            _ => {}
        }
    }

    pub(super) fn draw(&self, prng: &mut Prng) -> u64 {
        loop {
            if let Some(key) = self.try_draw(prng) {
                return key;
            }
        }
    }

    /// Returns `None` for a key that is not inserted yet.
    fn try_draw(&self, prng: &mut Prng) -> Option<u64> {
        let rank = self.zipf.as_ref().map_or(0, |zipf| zipf.draw(prng));
        let (count, index) = match self.pattern {
            Keys::Uniform { count } => (count, prng.below(count)),
            Keys::Zipf { count, .. } => (count, rank),
            Keys::Latest { count, .. } => (count, (count + self.inserted.len() as u64).checked_sub(rank + 1)?),
            // YCSB's range includes its upper end.
            Keys::Scrambled { count, inserted } => (count, scrambled(rank) % (count + inserted + 1)),
            Keys::Hotspot { count, hot_keys, hot_commands } => {
                let hot = (count as f64 * hot_keys) as u64;
                let is_hot = hot == count || hot > 0 && prng.unit() < hot_commands;
                (count, if is_hot { prng.below(hot) } else { hot + prng.below(count - hot) })
            }
        };
        index.checked_sub(count).map_or(Some(index), |new| self.inserted.get(new as usize).copied())
    }
}

/// Hashes a rank as YCSB does, so that the same keys are hot: FNV-1a of its eight bytes, without the sign.
fn scrambled(rank: u64) -> u64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    rank.to_le_bytes().into_iter().fold(0xcbf2_9ce4_8422_2325, step).cast_signed().unsigned_abs()
}

const SCRAMBLED_ITEMS: u64 = 10_000_000_000;
const SCRAMBLED_EXPONENT: f64 = 0.99;

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    fn shares(chooser: &KeyChooser) -> BTreeMap<u64, f64> {
        let (mut prng, mut shares) = (Prng::new(1), BTreeMap::new());
        (0..100_000).for_each(|_| *shares.entry(chooser.draw(&mut prng)).or_default() += 1e-5);
        shares
    }

    #[test]
    fn a_hotspot_gets_its_share_of_the_commands() {
        for (hot_keys, hot_share) in [(0.1, 0.9), (0.0, 0.1), (1.0, 0.1)] {
            let shares = shares(&KeyChooser::new(Keys::Hotspot { count: 100, hot_keys, hot_commands: 0.9 }, 0, 1, 1));
            assert_eq!(shares.len(), 100);
            assert!((shares.range(..10).map(|(_, share)| share).sum::<f64>() - hot_share).abs() < 0.005);
        }
    }

    #[test]
    fn the_latest_key_is_the_last_answered_insert() {
        let mut chooser = KeyChooser::new(Keys::Latest { count: 2, exponent: 1.0 }, 1, 2, 1);
        let keys = [(); 4].map(|()| chooser.new_key());
        keys[..3].iter().for_each(|&key| chooser.on_inserted(key));
        let shares = shares(&chooser);
        assert!(shares.keys().copied().eq([0, 1, 3, 5, 7]));
        for (rank, share) in (1..).zip(shares.values().rev()) {
            assert!((share - 60.0 / 137.0 / f64::from(rank)).abs() < 0.005, "{shares:?}");
        }
    }

    /// The sum of all weights is 26.47 by YCSB's `ScrambledZipfianGenerator`. The items beyond the first spread evenly.
    #[test]
    fn the_hottest_scrambled_key_has_the_share_of_the_first_of_ten_billion_items() {
        let shares = shares(&KeyChooser::new(Keys::Scrambled { count: 1000, inserted: 0 }, 0, 1, 1));
        assert_eq!((shares.len(), scrambled(0)), (1000, 6_284_781_860_667_377_211));
        assert!((shares[&(scrambled(0) % 1001)] - (1.0 / 26.47 + 0.0007)).abs() < 0.002);
    }

    #[test]
    fn no_two_inserts_have_the_same_key_and_each_client_reaches_all_groups() {
        let mut all = BTreeSet::new();
        for client in 0..4 {
            let mut chooser = KeyChooser::new(Keys::Uniform { count: 7 }, client, 4, 2);
            let keys = [(); 10].map(|()| chooser.new_key());
            assert_eq!(keys.iter().filter(|&key| key % 2 == 0).count(), 5);
            all.extend(keys);
        }
        assert!(all.into_iter().eq(7..47));
    }
}
