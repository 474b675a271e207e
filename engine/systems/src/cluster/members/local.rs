//! Members that are children of this process.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::nodes::log;
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::foreign::Launch;
use quorumbench_machines::process::syncs::{BlindSpot, SyncDelay, SyncFilter};
use quorumbench_protocols::NodeId;

use super::MemberProcesses;
use super::supervisor::{MemberUsage, Supervisor};
use crate::adapter::{ClusterPlan, MemberPlan, System, SystemSettings};
use crate::described::description::Description;

/// Members on this machine, each with a folder. Dropping them ends all processes, and removes all files.
#[derive(Debug)]
pub(super) struct LocalMembers {
    adapter: &'static dyn System,
    settings: SystemSettings,
    program: PathBuf,
    description: Option<&'static Description>,
    /// The filter on the members' syncs, or the reason why they have none.
    filter: Result<SyncFilter, BlindSpot>,
    supervisor: Supervisor,
}

impl LocalMembers {
    /// Finds the program and creates the folder, but starts no member.
    pub(super) fn new(
        point: &Point,
        adapter: &'static dyn System,
        run: u64,
        plan: &ClusterPlan,
        filter: Option<SyncFilter>,
    ) -> io::Result<Self> {
        let settings = SystemSettings::of(point).with_plan(plan);
        let program = adapter.program(&settings).map_err(io::Error::other)?;
        check_slow_disk(point).map_err(io::Error::other)?;
        let names = (0..plan.addresses.len()).map(|id| format!("member {id}")).collect();
        let mut supervisor = Supervisor::new(names, &log::folder(point, run))?;
        supervisor.secret.clone_from(&plan.secret);
        Ok(Self {
            adapter,
            program,
            settings,
            description: Description::of(point),
            filter: filter.ok_or(BlindSpot::NoFilter).and_then(|it| obstacle_to_filter(point).map_or(Ok(it), Err)),
            supervisor,
        })
    }
}

impl MemberProcesses for LocalMembers {
    fn start(&mut self, id: usize, network: &Network) -> io::Result<Vec<String>> {
        let folder = self.supervisor.folder(id);
        let is_first_start = !folder.exists();
        fs::create_dir_all(&folder)?;
        let cluster = &self.settings.cluster;
        let plan = MemberPlan { id, cluster, program: &self.program, folder: &folder, is_first_start };
        let launch = match self.description {
            Some(description) => description.member_launch(&self.settings, &plan)?,
            None => Launch::of(&self.adapter.command(&self.settings, &plan)?),
        };
        let launch = Launch { sync_filter: self.filter.ok(), ..launch };
        network.at(NodeId(id as u32), || self.supervisor.start(id, &launch))??;
        Ok(launch
            .command
            .iter()
            .map(|word| word.to_string_lossy().replace(&self.settings.secret, "[secret]"))
            .collect())
    }

    fn kill(&mut self, id: usize) {
        self.supervisor.kill(id);
    }

    fn check(&mut self) -> io::Result<()> {
        self.supervisor.check()
    }

    fn set_paused(&self, id: usize, is_paused: bool) {
        self.supervisor.set_paused(id, is_paused);
    }

    fn set_sync_delay(&mut self, id: usize, extra: Duration) -> u64 {
        self.supervisor.set_sync_delay(id, extra)
    }

    fn blind_spot(&self, id: usize) -> Option<BlindSpot> {
        self.filter.err().or_else(|| self.supervisor.blind_spot(id))
    }

    fn has_running_thread(&self, id: usize) -> bool {
        self.supervisor.has_running_thread(id)
    }

    fn usage(&self, id: usize) -> MemberUsage {
        self.supervisor.usage(id)
    }

    fn log(&self, id: usize) -> Vec<u8> {
        self.supervisor.log(id)
    }
}

/// Fails if a point has the fault `slow-disk`, which members on this machine cannot take.
pub(crate) fn check_slow_disk(point: &Point) -> Result<(), String> {
    if !point.has_slow_disk() {
        return Ok(());
    }
    obstacle_to_filter(point).map_or(Ok(()), |obstacle| {
        Err(format!("the fault slow-disk cannot reach {}: {obstacle}; leave the fault out", point.cluster.protocol))
    })
}

fn obstacle_to_filter(point: &Point) -> Option<BlindSpot> {
    if Description::of(point).is_some_and(|description| description.has_daemon(point)) {
        return Some(BlindSpot::Daemon);
    }
    (!SyncDelay::is_available()).then_some(BlindSpot::NoFilter)
}
