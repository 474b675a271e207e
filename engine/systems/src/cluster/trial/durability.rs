//! Tests the claim `fsync`, and whether a slow disk reaches the log, by holding the syncs of all members.

use std::io;
use std::time::Duration;

use quorumbench_config::spec::Durability;
use quorumbench_harness::cluster::reports::system::TrialFindings;

use super::Trial;
use super::replication::is_acknowledged;
use crate::cluster::{StartedMembers, SystemCluster};

impl Trial<'_> {
    /// Notes whether the leader acknowledges a write although no sync can end. A stall of the machine cannot cause that.
    pub(super) fn test_sync(&mut self) -> io::Result<()> {
        self.cluster.wait_until(&SystemCluster::serves, self.goes_on)?;
        let latency = self.time_write()?;
        let leader = self.leader();
        let mut connections = [self.ready_for_many(leader)?];
        let mut replies = Vec::new();
        self.set_sync_delays(UNTIL_RELEASED);
        let written = self.write_many(&mut connections, &mut replies, leader, latency);
        self.set_sync_delays(Duration::ZERO);
        written?;
        let claims_sync = self.cluster.service.point.storage.durability == Durability::Fsync;
        self.findings.untested_sync = None;
        if is_acknowledged(&replies) {
            let blind_spot = self.cluster.members.as_ref().and_then(StartedMembers::blind_spot);
            self.findings.missed_log = blind_spot;
            self.findings.untested_sync = blind_spot.filter(|_| claims_sync);
            self.findings.is_unsynced = claims_sync && blind_spot.is_none();
        }
        self.cluster.look(self.goes_on)
    }

    /// Forms another cluster, and changes the findings by its test.
    pub(super) fn repeat_test_of_sync(mut self) -> io::Result<TrialFindings> {
        self.cluster.form(self.goes_on)?;
        self.cluster.upkeep(self.goes_on).create_scratch_keys()?;
        self.test_sync()?;
        Ok(self.findings)
    }

    fn set_sync_delays(&mut self, extra: Duration) {
        let Some(members) = &mut self.cluster.members else { return };
        for id in 0..self.cluster.faults.len() {
            members.set_sync_delay(id, extra);
        }
    }
}

const UNTIL_RELEASED: Duration = Duration::from_secs(3600);
