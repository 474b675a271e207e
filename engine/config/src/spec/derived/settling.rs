//! The time that the work of a point's users may take without a fault.

use std::time::Duration;

use crate::installed::Installed;
use crate::spec::settings::point::Point;

/// Each family's estimate of the time that its users' work may go on after the window.
pub static SETTLING_TIMES: Installed<fn(&Point) -> Duration> = Installed::empty();

impl Point {
    /// Returns the time that work may go on after the window, without a fault.
    pub fn settling_time(&self) -> Duration {
        SETTLING_TIMES.iter().map(|estimate| estimate(self)).max().unwrap_or_default()
    }

    /// Returns how long a batch may wait for the blocks of a chain without a fault; zero for other protocols.
    pub fn wait_for_blocks(&self) -> Duration {
        if self.cluster.protocol.is_chain() { self.settling_time() } else { Duration::ZERO }
    }

    /// Returns the wait for an answer that is no outage, because blocks come at random; zero for other protocols.
    pub fn usual_wait_ns(&self) -> u64 {
        if self.cluster.protocol.has_log() { 0 } else { self.wait_for_blocks().as_nanos() as u64 }
    }
}
