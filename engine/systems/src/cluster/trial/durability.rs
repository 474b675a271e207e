//! Tests the claim `fsync`, by holding the syncs of all members.

use std::io;
use std::time::Duration;

use super::replication::is_acknowledged;
use super::{Trial, VERSION};
use crate::adapter::SystemRequest;
use crate::cluster::{StartedMembers, SystemCluster};
use crate::described::encoding::sample_value;

impl Trial<'_> {
    /// Notes whether the leader acknowledges a write although no sync can end. A stall of the machine cannot cause that.
    pub(super) fn test_sync(&mut self) -> io::Result<()> {
        self.cluster.wait_until(&SystemCluster::serves, self.goes_on)?;
        let key = self.cluster.service.scratch.path(0);
        let latency = self.ask(SystemRequest::Put(&key, &sample_value(VERSION)))?.latency;
        let leader = self.leader();
        let mut connections = [self.ready_for_many(leader)?];
        let mut replies = Vec::new();
        self.set_sync_delays(UNTIL_RELEASED);
        let written = self.write_many(&mut connections, &mut replies, leader, latency);
        self.set_sync_delays(Duration::ZERO);
        written?;
        if is_acknowledged(&replies) {
            self.findings.untested_sync = self.cluster.members.as_ref().and_then(StartedMembers::blind_spot);
            self.findings.is_unsynced = self.findings.untested_sync.is_none();
        }
        self.cluster.look(self.goes_on)
    }

    fn set_sync_delays(&mut self, extra: Duration) {
        let Some(members) = &mut self.cluster.members else { return };
        for id in 0..self.cluster.faults.len() {
            members.set_sync_delay(id, extra);
        }
    }
}

const UNTIL_RELEASED: Duration = Duration::from_secs(3600);
