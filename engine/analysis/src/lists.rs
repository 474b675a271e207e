//! Grouping, joining and summarising of lists.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use quorumbench_config::sorting::sorted_indices;

use super::compare::statistics;

/// Groups items by a key, in the order in which the keys first occur.
pub fn grouped<T, K: Ord>(items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<(K, Vec<T>)> {
    let mut keyed = Vec::new();
    for item in items {
        keyed.push((key(&item), item));
    }
    let places = group_numbers(keyed.len(), &mut |a, b| keyed[a].0.cmp(&keyed[b].0));
    let mut groups = Vec::new();
    for (index, (key, item)) in keyed.into_iter().enumerate() {
        if places[index] == groups.len() {
            groups.push((key, Vec::new()));
        }
        groups[places[index]].1.push(item);
    }
    groups
}

/// Returns the group of each of `len` items. Equal items share one, and groups are numbered as they first occur.
fn group_numbers(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    // The sort is stable, so each run of equal items begins with the one that occurs first.
    let mut firsts = vec![0; len];
    for equal in sorted_indices(len, compare).chunk_by(|&a, &b| compare(a, b).is_eq()) {
        equal.iter().for_each(|&index| firsts[index] = equal[0]);
    }
    let mut numbers = Vec::with_capacity(len);
    let mut groups = 0;
    for (index, first) in firsts.into_iter().enumerate() {
        if first == index {
            numbers.push(groups);
            groups += 1;
        } else {
            numbers.push(numbers[first]);
        }
    }
    numbers
}

/// Returns each text once, in the order in which they first occur.
pub(super) fn distinct(texts: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<String> {
    distinct_texts(&mut texts.into_iter().map(|text| text.as_ref().to_owned()))
}

fn distinct_texts(texts: &mut dyn Iterator<Item = String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.filter(|text| seen.insert(text.clone())).collect()
}

/// Joins the text of each item.
pub(super) fn listed<T>(items: impl IntoIterator<Item = T>, text: impl FnMut(T) -> String, separator: &str) -> String {
    joined(&mut items.into_iter().map(text), separator)
}

fn joined(texts: &mut dyn Iterator<Item = String>, separator: &str) -> String {
    texts.collect::<Vec<_>>().join(separator)
}

/// Returns the median, if there are values.
pub(super) fn median(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| statistics::median(values))
}

/// Returns the smallest and the largest value.
pub fn bounds(values: impl IntoIterator<Item = f64>) -> [f64; 2] {
    values.into_iter().fold([f64::INFINITY, f64::NEG_INFINITY], |[low, high], value| [low.min(value), high.max(value)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_and_their_items_keep_the_order_in_which_they_occur() {
        let groups = grouped(["pear", "fig", "plum", "apple", "flax", "pea"], |word| word.as_bytes()[0]);
        assert_eq!(groups, [(b'p', vec!["pear", "plum", "pea"]), (b'f', vec!["fig", "flax"]), (b'a', vec!["apple"])]);
        assert_eq!(distinct(["b", "a", "b", "c", "a"]), ["b", "a", "c"]);
    }
}
