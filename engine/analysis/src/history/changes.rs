//! The changes of a series without noise, and the stretches between changes.

/// Returns the change points of a series without noise: each value that differs by more than `threshold` from the first of its
/// level. So small steps that add up are found too.
pub(super) fn steps(series: &[f64], threshold: f64) -> Vec<usize> {
    let mut changes: Vec<usize> = Vec::new();
    for (at, value) in series.iter().enumerate() {
        let level = series[changes.last().copied().unwrap_or_default()];
        if (value / level - 1.0).abs() > threshold {
            changes.push(at);
        }
    }
    changes
}

/// Returns the stretches between changes, as half-open ranges of indices.
pub(crate) fn clusters(changes: &[usize], len: usize) -> impl Iterator<Item = (usize, usize)> {
    let ends = changes.iter().copied().chain([len]);
    std::iter::once(0).chain(changes.iter().copied()).zip(ends)
}
