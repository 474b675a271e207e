//! A congestion controller that records what quinn tells it, since quinn's statistics leave that out.

use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

use quinn_proto::congestion::{Controller, ControllerFactory, ControllerMetrics};
use quinn_proto::{Connection, RttEstimator};

/// The events that quinn has reported to a connection's congestion controller.
#[derive(Clone, Copy, Default)]
pub(super) struct Observations {
    /// True if the congestion window or the pacer held back data when the last acknowledgement arrived.
    pub(super) is_congested: bool,
    pub(super) persistent_congestions: u64,
}

impl Observations {
    pub(super) fn of(connection: &Connection) -> Self {
        let controller = connection.congestion_state().clone_box().into_any().downcast::<Observed>();
        controller.map(|controller| controller.observations).unwrap_or_default()
    }
}

/// Wraps each controller of a factory.
pub(super) struct ObservedFactory(pub(super) Arc<dyn ControllerFactory + Send + Sync>);

impl ControllerFactory for ObservedFactory {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        Box::new(Observed { inner: self.0.clone().build(now, current_mtu), observations: Observations::default() })
    }
}

struct Observed {
    inner: Box<dyn Controller>,
    observations: Observations,
}

impl Controller for Observed {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet_number: u64) {
        self.inner.on_sent(now, bytes, last_packet_number);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        self.inner.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, app_limited: bool, largest_acked: Option<u64>) {
        self.observations.is_congested = !app_limited;
        self.inner.on_end_acks(now, in_flight, app_limited, largest_acked);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        self.observations.persistent_congestions += u64::from(is_persistent);
        self.inner.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.inner.on_mtu_update(new_mtu);
    }

    fn window(&self) -> u64 {
        self.inner.window()
    }

    fn metrics(&self) -> ControllerMetrics {
        self.inner.metrics()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self { inner: self.inner.clone_box(), observations: self.observations })
    }

    fn initial_window(&self) -> u64 {
        self.inner.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
