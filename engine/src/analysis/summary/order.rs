//! Order of a config's points, in which tables sort their rows.

use std::collections::BTreeMap;

use super::row::Coordinates;
use crate::spec::{Point, Spec};

/// Points of a config, in their order.
pub(super) struct Order {
    points: Vec<Coordinates>,
}

impl Order {
    pub(super) fn of(spec: &Spec) -> Self {
        Self { points: spec.points().iter().map(Point::axes).collect() }
    }

    /// Returns the place of each of `results`: that of the first point with the same coordinates. It ignores the axes
    /// in `others`, and those that an older version did not store.
    ///
    /// Points have few different sets of axes, and so do results. For each pair of sets, the points are indexed once
    /// by their values on the shared axes. So the cost grows linearly with the number of points, not with its square.
    pub(super) fn places(&self, results: &[&Coordinates], others: &[&str]) -> Vec<Option<usize>> {
        let mut by_axes: BTreeMap<Vec<&str>, Vec<usize>> = BTreeMap::new();
        for (place, point) in self.points.iter().enumerate() {
            let axes = point.keys().map(String::as_str).filter(|axis| !others.contains(axis));
            by_axes.entry(axes.collect()).or_default().push(place);
        }
        let mut indexes: BTreeMap<(usize, Vec<&str>), BTreeMap<String, usize>> = BTreeMap::new();
        let mut place = |result: &Coordinates| {
            let mut first = None;
            for (set, (axes, places)) in by_axes.iter().enumerate() {
                let shared: Vec<&str> = axes.iter().copied().filter(|&axis| result.contains_key(axis)).collect();
                let wanted = values(result, &shared);
                let index = indexes.entry((set, shared)).or_insert_with_key(|(_, shared)| {
                    let mut index = BTreeMap::new();
                    for &place in places {
                        index.entry(values(&self.points[place], shared)).or_insert(place);
                    }
                    index
                });
                first = first.into_iter().chain(index.get(&wanted).copied()).min();
            }
            first
        };
        results.iter().map(|result| place(result)).collect()
    }
}

/// Returns the values on these axes as a text that is unique to them.
fn values(point: &Coordinates, axes: &[&str]) -> String {
    axes.iter().map(|axis| point[*axis].to_string()).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn coordinates(axes: &serde_json::Value) -> Coordinates {
        axes.as_object().expect("an object").clone()
    }

    #[test]
    fn axes_that_either_side_lacks_part_no_points() {
        let points = [
            json!({"protocol": "echo", "rate": 1}),
            json!({"protocol": "raft", "rate": 1, "window": 4}),
            json!({"protocol": "raft", "rate": 2, "window": 4}),
        ];
        let order = Order { points: points.iter().map(coordinates).collect() };
        let results = [
            json!({"protocol": "raft", "rate": 2}),
            json!({"protocol": "raft", "rate": 1, "window": 4, "linger": "0s"}),
            json!({"protocol": "raft", "rate": 3, "window": 4}),
        ]
        .map(|axes| coordinates(&axes));
        let results: Vec<&Coordinates> = results.iter().collect();
        assert_eq!(order.places(&results, &[]), [Some(2), Some(1), None]);
        assert_eq!(order.places(&results, &["protocol"]), [Some(2), Some(0), None]);
    }
}
