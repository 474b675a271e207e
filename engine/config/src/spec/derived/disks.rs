//! `[[disks]]`: virtual disks of single replicas, in place of that of `[cost]`.

use quorumbench_node::settings::{SyncTimes, VirtualDisk};

use crate::spec::keys::key::{Draft, Key, count};
use crate::spec::keys::{self, PROTOCOL, REPLICAS, TRANSPORT};
use crate::spec::parsing::error::{Complaint, SpecError};
use crate::spec::parsing::tables::{Given, List, keys_of_list};
use crate::spec::settings::point::Point;

impl Point {
    /// Returns a replica's disk in virtual time.
    pub fn disk_of(&self, replica: usize) -> VirtualDisk {
        let replica = self.replica_of(replica);
        self.disks.iter().find(|(id, _)| *id == replica).map_or_else(|| self.usual_disk(), |(_, disk)| disk.clone())
    }

    /// Returns whether every sync takes `cost.sync`, on all replicas.
    pub fn has_even_syncs(&self) -> bool {
        self.disks.is_empty() && self.sync_spread.is_none()
    }

    fn usual_disk(&self) -> VirtualDisk {
        let sync = self.sync_spread.clone().unwrap_or_else(|| SyncTimes::constant(self.cost.sync));
        VirtualDisk { sync, bandwidth: self.cost.disk_bandwidth }
    }

    fn has_virtual_disks(&self) -> bool {
        self.is_virtual() && self.cluster.protocol.orders() && !self.cluster.protocol.lives_in_memory()
    }
}

keys_of_list! { "disks":
    REPLICA = key("replica", count(0, 62), "2", "the id of the replica that has this disk");
    SYNC = key("sync", keys::SYNC.kind, "10ms", "the sync time of this disk, in place of cost.sync");
    BANDWIDTH = key("disk_bandwidth", keys::DISK_BANDWIDTH.kind, "125MB",
        "the bandwidth of this disk, in place of cost.disk_bandwidth");
}

pub(in crate::spec) static LIST: List = List {
    name: "disks",
    one: "a disk",
    about: "simulated disks of single replicas, in place of the one in [cost]",
    keys: KEYS,
    required: &[&REPLICA],
    assumed: &[],
};

/// Checks the config's `[[disks]]`, and stores them in the points that have virtual disks.
pub(in crate::spec) fn lay(
    given: &[Given<'_>],
    drafts: &mut [Draft],
    is_overridden: impl Fn(&Key) -> bool,
) -> Result<(), SpecError> {
    for table in given {
        let id: usize = table.row.get(&REPLICA).expect("it is required");
        let refusal = |message: String, help: String| Err(table.error(&REPLICA, Complaint::new(message).help(help)));
        if table.row.entries().count() == 1 {
            return refusal("a disk without any setting".into(), format!("give it {SYNC} or {BANDWIDTH}"));
        }
        let points = drafts.iter_mut().map(|draft| &mut draft.point).filter(|point| point.has_virtual_disks());
        let mut is_used = [&PROTOCOL, &TRANSPORT].into_iter().any(&is_overridden);
        for point in points {
            let replicas = point.cluster.replicas;
            if id >= replicas {
                let help = format!("ids are from 0 to {}", replicas - 1);
                return refusal(format!("{REPLICA} {id} with {REPLICAS} {replicas}"), help);
            } else if point.disks.iter().any(|(other, _)| *other == id) {
                return refusal(format!("replica {id} has two disks"), "leave one of them out".into());
            }
            let usual = point.usual_disk();
            let sync = table.row.get(&SYNC).unwrap_or(usual.sync);
            point
                .disks
                .push((id, VirtualDisk { sync, bandwidth: table.row.get(&BANDWIDTH).unwrap_or(usual.bandwidth) }));
            is_used = true;
        }
        if !is_used {
            let help = format!("it needs {TRANSPORT} \"sim\", and a protocol with a log");
            return refusal("a simulated disk that no point has".into(), help);
        }
    }
    Ok(())
}
