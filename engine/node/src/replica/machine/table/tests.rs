//! The table against a plain map.

use std::collections::BTreeMap;

use quorumbench_protocols::Prng;

use super::*;

type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

fn put(table: &mut Table, key: &[u8], value: &[u8]) {
    table.put(key, Lookup::new(key), &[], value);
}

fn sorted(table: &Table) -> Pairs {
    let mut pairs = Pairs::new();
    table.visit_sorted(|key, value| pairs.push((key.into(), value.into())));
    pairs
}

fn by_rank(pairs: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) -> Pairs {
    let mut pairs = Pairs::from_iter(pairs);
    pairs.sort_by_cached_key(|(key, _)| (rank(key), key.clone()));
    pairs
}

/// Keys of up to eleven bytes, many of which begin with another.
fn random_key(prng: &mut Prng, keys: u64) -> Vec<u8> {
    let number = prng.below(keys);
    [&[0; 9][..(number % 10) as usize], &(number / 10).to_le_bytes()[..(number % 3) as usize]].concat()
}

/// Guesses are made for a whole batch, so that they are often older than a write.
#[test]
fn the_table_and_its_snapshots_agree_with_a_map() {
    for seed in 0..12 {
        let mut prng = Prng::new(seed);
        let keys = [5, 200, 6000][seed as usize % 3];
        let (mut table, mut map) = (Table::default(), BTreeMap::<Vec<u8>, Vec<u8>>::new());
        let (mut expected, mut visited, mut snapshots) = (Pairs::new(), Pairs::new(), 0);
        for _ in 0..300 {
            let batch: Vec<_> = (0..16).map(|_| random_key(&mut prng, keys)).collect();
            let mut lookups: Vec<_> = batch.iter().map(|key| table.fetch_slot(key)).collect();
            lookups.iter_mut().for_each(|lookup| table.fetch_entry(lookup));
            for (key, lookup) in batch.into_iter().zip(lookups) {
                assert_eq!(table.get(&key, lookup), map.get(&key).map(Vec::as_slice));
                if prng.below(3) == 0 {
                    assert_eq!(table.remove(&key, lookup), map.remove(&key).is_some());
                } else {
                    let value = vec![prng.next_u64() as u8; [0, 3, 3, 3, 5, 300][prng.below(6) as usize]];
                    table.put(&key, lookup, &value[..value.len() / 2], &value[value.len() / 2..]);
                    map.insert(key, value);
                }
            }
            if !table.is_taking_snapshot() {
                expected = by_rank(map.clone());
            }
            let budget = 100 + prng.below(4 * keys) as usize;
            if table.snapshot_step(budget, |key, value| {
                visited.push((key.into(), value.into()));
                0
            }) {
                assert_eq!(std::mem::take(&mut visited), expected, "seed {seed}");
                snapshots += 1;
            }
        }
        assert!(snapshots > 1, "seed {seed}");
        assert_eq!(table.bytes(), map.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>());
        assert_eq!(sorted(&table), by_rank(map), "seed {seed}");
    }
}

#[test]
fn many_keys_are_sorted_in_bounded_steps_even_if_their_ranks_tie() {
    let mut table = Table::default();
    let mut keys: Vec<Vec<u8>> = (0..200_000).map(|number| format!("k/{number}").into_bytes()).collect();
    keys.extend([b"".into(), b"k".into(), b"k/".into()]);
    keys.iter().for_each(|key| put(&mut table, key, b""));
    let mut visited = Vec::new();
    let mut is_done = false;
    while !is_done {
        let before = visited.len();
        is_done = table.snapshot_step(16_000, |key, _| {
            visited.push(key.to_vec());
            0
        });
        assert!(visited.len() - before <= 1000);
    }
    keys.sort_by_cached_key(|key| (rank(key), key.clone()));
    assert!(keys.windows(2).any(|pair| rank(&pair[0]) == rank(&pair[1])));
    assert_eq!(visited, keys);
}

#[test]
fn entries_larger_than_a_chunk_lie_between_small_ones() {
    let mut table = Table::default();
    let pairs: Pairs =
        (0..).zip([1, 5 << 20, 2, 1 << 20, 2 << 20, 0]).map(|(key, len)| (vec![key], vec![key; len])).collect();
    pairs.iter().for_each(|(key, value)| put(&mut table, key, value));
    assert!(sorted(&table) == by_rank(pairs));
}

/// Every key is written during each snapshot, which is the worst case.
#[test]
fn memory_stays_within_three_times_the_data_and_32_bytes_a_key() {
    for value_len in [0, 8, 16, 100, 1000] {
        let mut table = Table::default();
        for _ in 0..4 {
            table.snapshot_step(1, |_, _| 0);
            (0..3000_u64).for_each(|key| put(&mut table, &key.to_le_bytes(), &vec![0; value_len]));
            assert!(table.snapshot_step(usize::MAX, |_, _| 0));
            let used = table.arena.size() + table.index.size();
            assert!(used <= 3 * table.bytes() + 32 * table.len());
        }
    }
}

#[test]
fn reserved_memory_holds_its_keys_whatever_their_size() {
    for (keys, value_len) in [(5000_u64, 16), (30, 100_000), (3, 1_000_000), (2, 3_000_000)] {
        let mut table = Table::default();
        table.reserve(keys as usize, size_of::<u64>() + value_len);
        let reserved = table.arena.capacity();
        let value = vec![7; value_len];
        (0..keys).for_each(|key| put(&mut table, &key.to_le_bytes(), &value));
        assert_eq!((table.arena.capacity(), table.arena.size()), (reserved, reserved), "{value_len}");
        assert!(sorted(&table).iter().all(|(_, found)| *found == value));
    }
}
