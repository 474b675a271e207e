//! The rate that an open loop offers, with the faults that change it.

use std::ops::Range;

use quorumbench_config::spec::Point;
use quorumbench_node::load::surge::Surge;
use quorumbench_node::measure::BIN_NS;
use quorumbench_protocols::Nanos;

use super::clients::surge_of;
use super::report::FaultReport;

/// The rate of an open loop over the window.
pub(crate) struct Offer {
    rate: f64,
    /// Their times count from the start of the window.
    surges: Vec<Surge>,
}

impl Offer {
    /// Returns `None` for a closed loop.
    pub(crate) fn of(point: &Point, faults: &[FaultReport]) -> Option<Self> {
        let time = |at: i64| Nanos(at.max(0).cast_unsigned());
        let surge = |fault: &FaultReport| {
            let until = fault.until_ns.map_or(Nanos::NEVER, time);
            Some(Surge { until, ..surge_of(fault.kind, time(fault.at_ns?))? })
        };
        Some(Self { rate: point.load.arrival.rate()?, surges: faults.iter().filter_map(surge).collect() })
    }

    /// Returns the mean rate in a time.
    pub(crate) fn per_second(&self, during: Range<u64>) -> f64 {
        if self.surges.is_empty() {
            return self.rate;
        }
        let steps = (during.end.saturating_sub(during.start) / BIN_NS).max(1);
        let factor = |step| Surge::factor_at(&self.surges, Nanos(during.start + step * BIN_NS + BIN_NS / 2));
        self.rate * (0..steps).map(factor).sum::<f64>() / steps as f64
    }
}
