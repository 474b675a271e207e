//! The load generator's own limits, where the config leaves them open: their first values, and larger ones.

use std::time::Duration;

use quorumbench_protocols::Setting;

use crate::spec::keys::key::Key;
use crate::spec::keys::value::Value;
use crate::spec::keys::{CLIENTS, IN_FLIGHT, IN_FLIGHT_LIMIT, MAX_CLIENTS, OUTSTANDING, RESEND, point_keys};
use crate::spec::settings::names::{CounterName, MachineName, Placement};
use crate::spec::settings::point::{Arrival, Point};

/// A limit of the load generator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Room {
    /// `load.outstanding` or `load.in_flight_limit`.
    InFlight,
    /// The pool of connections to a described system.
    Connections,
    Clients,
}

impl Point {
    /// Returns the point with more of this room; `None` if the config sets it, or it has reached its limit.
    ///
    /// Nothing grows on a running cluster, whose load must be what the run has announced.
    pub fn with_more(&self, room: Room) -> Option<Self> {
        if self.is_attached() {
            return None;
        }
        let mut point = self.clone();
        match (room, self.load.arrival) {
            (Room::InFlight, Arrival::Closed { outstanding }) if self.is_auto(&OUTSTANDING) => {
                point.load.arrival.set_outstanding(self.more_in_flight(outstanding)?);
                point.fit_connections();
            }
            (Room::InFlight, _) if self.is_auto(&IN_FLIGHT_LIMIT) => {
                point.load.in_flight_limit = self.more_in_flight(self.load.in_flight_limit)?;
            }
            (Room::Connections, _) => {
                let connections = GROWTH * self.auto_connections().filter(|&count| count < MAX_CONNECTIONS)?;
                point.set_connections(connections);
            }
            (Room::Clients, _) if self.may_have_more_clients() => point.load.clients *= 2,
            _ => return None,
        }
        point.settle_window_anew();
        Some(point)
    }

    /// Returns a closed loop with fewer commands outstanding, if the run chooses their number and they can conflict with each other.
    pub fn with_fewer_conflicts(&self) -> Option<Self> {
        let Arrival::Closed { outstanding } = self.load.arrival else { return None };
        let fewer = outstanding / GROWTH;
        (self.may_conflict() && self.is_auto(&OUTSTANDING) && !self.is_attached() && fewer >= self.load.clients).then(
            || {
                let mut point = self.clone();
                point.load.arrival.set_outstanding(fewer);
                point.settle_window_anew();
                point
            },
        )
    }

    pub(super) fn may_conflict(&self) -> bool {
        self.has_transactions() || self.load.rmw > 0.0
    }

    /// Returns the point without stubs for its values, if the condition holds.
    #[must_use]
    pub fn with_whole_values_if(&self, condition: bool) -> Self {
        Self { has_stub_values: self.has_stub_values && !condition, ..self.clone() }
    }

    /// Returns the connections of all clients to a described system, if the run chooses their number.
    pub fn auto_connections(&self) -> Option<usize> {
        match self.pool_key() {
            Some(key) if self.is_auto(key) => self.settings.count(key.name).ok().map(|count| count as usize),
            None if self.has_driver() => Some(self.driver_connections),
            _ => None,
        }
    }

    /// Returns the key for the size of the clients' pool of connections, if the point's system has one.
    pub fn pool_key(&self) -> Option<&'static Key> {
        let (protocol, name) = (self.cluster.protocol, self.cluster.protocol.info().system?.connections_key?);
        point_keys().iter().copied().find(|key| key.section == protocol.name() && key.name == name)
    }

    /// Returns whether each command opens a connection of its own, which a pool of size 0 asks for.
    pub fn connects_for_each_command(&self) -> bool {
        self.pool_key().is_some_and(|key| self.settings.count(key.name) == Ok(0))
    }

    fn set_connections(&mut self, connections: usize) {
        let connections = connections.clamp(self.load.clients, MAX_CONNECTIONS);
        match self.pool_key() {
            Some(key) => {
                self.settings = std::mem::take(&mut self.settings).with(key.name, Setting::Count(connections as u64));
            }
            None => self.driver_connections = connections,
        }
    }

    /// Gives each user of a closed loop a connection, or a place in the pipeline of one.
    fn fit_connections(&mut self) {
        if let (Arrival::Closed { outstanding }, Some(connections)) = (self.load.arrival, self.auto_connections())
            && !self.is_attached()
        {
            self.set_connections(connections.max(outstanding.div_ceil(self.pipeline().max(1))));
        }
    }

    fn more_in_flight(&self, commands: usize) -> Option<usize> {
        let is_padded = self.is_virtual() && (self.has_stub_values || self.cluster.machine == MachineName::Null);
        let fit = if is_padded { usize::MAX } else { MAX_BYTES_IN_FLIGHT / self.command_bytes() };
        Some((GROWTH * commands).min(fit).min(self.max_useful_in_flight()).min(IN_FLIGHT as usize))
            .filter(|&more| more >= 2 * commands)
    }

    /// Returns whether further clients would only add capacity. Faults, hosts and some workloads give each client a role.
    fn may_have_more_clients(&self) -> bool {
        let has_roles = !self.faults().is_empty()
            || self.cluster.placement == Placement::Hosts
            || !matches!(self.cluster.machine, MachineName::Null | MachineName::Kv);
        let most = self.max_in_flight().min(MAX_CLIENTS);
        self.is_auto(&CLIENTS) && !has_roles && 2 * self.load.clients <= most
    }
}

/// Chooses the values that follow from a point's links and faults.
pub(in crate::spec) fn lay(point: &mut Point) {
    let protocol = point.cluster.protocol;
    if point.is_auto(&RESEND) || point.coordinate(&RESEND) == Some(&Value::Off) {
        point.resends_on_evidence = !protocol.is_system() && !protocol.is_baseline();
        // A replica is given up as its peers would give it up, unless a response can take longer than that.
        let response = point.commit_round_trip(&|_, _| Duration::ZERO) + point.cost.sync + point.wait_for_blocks();
        let least = if point.resends_on_evidence { 2 * point.cluster.election_timeout } else { point.load.resend };
        point.load.resend = least.max(4 * response);
    }
    if point.has_driver() {
        point.driver_connections = FIRST_DRIVER_CONNECTIONS * point.load.clients;
    }
    point.fit_connections();
    point.has_stub_values = point.is_virtual()
        && point.cluster.machine == MachineName::Kv
        && point.load.payload >= MIN_STUBBED_BYTES
        && !protocol.merges()
        && point.counter == CounterName::Off;
}

/// The factor by which commands in flight and connections grow. Where they were the bottleneck, its gain stands out from any noise.
const GROWTH: usize = 4;
/// The most connections of all clients to one member.
pub const MAX_CONNECTIONS: usize = 4096;
const FIRST_DRIVER_CONNECTIONS: usize = 32;
const MAX_BYTES_IN_FLIGHT: usize = 1 << 30;
/// Smaller values are copied faster than padding is handled.
const MIN_STUBBED_BYTES: usize = 128;
