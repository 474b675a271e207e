//! Grouping, joining and summarising of lists.

use std::collections::BTreeMap;

use super::compare::statistics;

/// Groups items by a key, in the order in which the keys first occur.
pub(crate) fn grouped<T, K: Ord + Clone>(
    items: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> K,
) -> Vec<(K, Vec<T>)> {
    let mut groups = Vec::new();
    let mut places = BTreeMap::new();
    for item in items {
        let place = *places.entry(key(&item)).or_insert_with_key(|key| {
            groups.push((key.clone(), Vec::new()));
            groups.len() - 1
        });
        groups[place].1.push(item);
    }
    groups
}

/// Returns each text once, in the order in which they first occur.
pub(super) fn distinct(texts: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<String> {
    grouped(texts, |text| text.as_ref().to_owned()).into_iter().map(|(text, _)| text).collect()
}

/// Joins the text of each item.
pub(super) fn listed<T>(items: impl IntoIterator<Item = T>, text: impl FnMut(T) -> String, separator: &str) -> String {
    items.into_iter().map(text).collect::<Vec<_>>().join(separator)
}

/// Returns the median, if there are values.
pub(super) fn median(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| statistics::median(values))
}

/// Returns the smallest and the largest value.
pub(super) fn bounds(values: impl IntoIterator<Item = f64>) -> [f64; 2] {
    values.into_iter().fold([f64::INFINITY, f64::NEG_INFINITY], |[low, high], value| [low.min(value), high.max(value)])
}
