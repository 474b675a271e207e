//! Layout of the page: the section with the results, and the coordinates by which filters choose charts.

use std::collections::BTreeMap;

use serde::Serialize;

use super::material::{ChartCoordinate, Facet};

/// Facts that the page needs to arrange a document.
#[derive(Clone, Debug, Serialize)]
pub(super) struct PageLayout {
    /// Names of the runs.
    runs: Vec<String>,
    /// Id of the section whose first table is shown below the answer.
    results: Option<&'static str>,
    /// Coordinates of each group of charts, by its id.
    coordinates: BTreeMap<String, Vec<ChartCoordinate>>,
}

impl PageLayout {
    pub(super) fn new(runs: Vec<String>, results: Option<&'static str>) -> Self {
        Self { runs, results, coordinates: BTreeMap::new() }
    }

    /// Records the coordinates of a section's group of charts, and returns the group's id. `index` counts from 0.
    pub(super) fn add(&mut self, section: &str, index: usize, facet: &Facet<'_>) -> String {
        let id = format!("{section}-{}", index + 1);
        self.coordinates.insert(id.clone(), facet.coordinates.clone());
        id
    }
}
