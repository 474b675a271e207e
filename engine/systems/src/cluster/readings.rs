//! The readings of the members at the edges of the window, and the findings that need no history.

use std::time::{Duration, SystemTime};

use quorumbench_harness::cluster::faults::running::Cluster as _;
use quorumbench_harness::cluster::reports::node_report::{NodeReport, Usage};
use quorumbench_harness::cluster::reports::system::{MemberRecords, SystemReport};

use super::board::SILENT;
use super::members::Drivers;
use super::service::Service;
use super::{MembersReading, SystemCluster, removal};

impl SystemCluster {
    /// Takes the readings that are due.
    pub(super) fn read_members(&mut self) {
        let Some(window) = self.service.control.window() else { return };
        while [window.from, window.until].get(self.readings.len()).is_some_and(|&edge| self.now() >= edge) {
            let cpu_ns = |id| self.members.as_ref().map_or(0, |members| members.cpu_ns(id));
            let cpu_ns = (0..self.faults.len()).map(cpu_ns).collect();
            let drivers = self.drivers.as_ref().map(Drivers::read);
            let board = self.service.board.lock();
            self.readings.push(MembersReading { cpu_ns, drivers, leader: board.leader, elected: board.elected() });
        }
    }

    /// Returns the findings that need no history.
    pub(super) fn report(&self) -> SystemReport {
        let Service { board, addresses, counts, control, .. } = &*self.service;
        let board = board.lock();
        let versions = board.versions.clone();
        let report = SystemReport {
            versions,
            counts: *counts.lock(),
            last_error: self.service.last_error.lock().clone(),
            window: control.window(),
            driver_cpu_ns: self.driver_ns().map(|[cpu_ns, _]| cpu_ns),
            busiest_driver_ns: self.driver_ns().map(|[_, busiest_ns]| busiest_ns),
            ..SystemReport::default()
        };
        if let Some(members) = &self.members {
            return SystemReport {
                command: members.command.clone(),
                trial: self.trial,
                warm_up: self.warm_up,
                tells_applied: board.members.iter().any(|member| member.status.applied > 0),
                never_delayed: self.never_delayed,
                ..report
            };
        }
        let proxies: Vec<usize> = (0..addresses.len()).filter(|&id| board.members[id].is_shared).collect();
        let is_denied = board.members.iter().any(|member| member.status.is_denied)
            || self.service.info.description.is_some_and(|description| !description.tells_running_leader());
        let mut by_member = std::mem::take(&mut *self.service.by_member.lock());
        let mut absences = board.absences(control.clock().now());
        if self.drivers.is_some() {
            absences
                .iter_mut()
                .filter(|it| it.cause == SILENT)
                .for_each(|it| it.cause = "the driver is silent or overloaded".into());
        }
        // Drivers and routers do not tell which member has got a command.
        if self.drivers.is_some() || board.is_routed {
            by_member = MemberRecords { unknown: by_member.unknown, ..MemberRecords::default() };
        }
        SystemReport {
            endpoints: addresses.iter().map(|address| address.name.clone()).collect(),
            began_at: control
                .window()
                .map(|it| SystemTime::now() - Duration::from_nanos(self.now().saturating_since(it.from))),
            elections: board.elections.clone(),
            absences,
            is_forwarded: proxies.is_empty()
                && !is_denied
                && self.drivers.is_none()
                && !board.is_routed
                && self.readings.iter().all(|reading| reading.leader.is_none()),
            proxies,
            is_denied,
            allowance: self.allowance.clone(),
            by_member,
            removal: removal::command(&self.service, self.service.written_keys()),
            ..report
        }
    }

    /// Returns the CPU time of the drivers in the window, and that of their busiest thread.
    pub(super) fn driver_ns(&self) -> Option<[u64; 2]> {
        let [before, after] = &self.readings[..] else { return None };
        self.hosted_driver_ns.or(Some(after.drivers.as_ref()?.since(before.drivers.as_ref()?)))
    }

    pub(super) fn member_report(&self, id: usize) -> NodeReport {
        let [before, after] = &self.readings[..] else { return NodeReport::default() };
        let cpu_ns = after.cpu_ns[id].saturating_sub(before.cpu_ns[id]);
        NodeReport {
            usage: Usage { cpu_ns, ..Usage::default() },
            groups_led: [before, after].map(|reading| (reading.elected == Some(id)).into()),
            peak_rss_bytes: self.members.as_ref().map(|members| members.peak_rss_bytes(id)),
            ..NodeReport::default()
        }
    }
}
