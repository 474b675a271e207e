//! Members that are children of this process.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use quorumbench_config::spec::{Emulation, Point};
use quorumbench_harness::cluster::StopOutcome;
use quorumbench_harness::cluster::nodes::log;
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::foreign::Launch;
use quorumbench_machines::process::syncs::{BlindSpot, SyncDelay, SyncFilter};
use quorumbench_protocols::NodeId;
use rustix::process::Signal;

use super::MemberProcesses;
use super::supervisor::{MemberUsage, Supervisor};
use crate::adapter::{ClusterPlan, MemberPlan, SystemSettings};
use crate::upgrade::Build;

/// Members on this machine, each with a folder. Dropping them ends all processes, and removes all files.
#[derive(Debug)]
pub(super) struct LocalMembers {
    /// The original build, and that of the upgrade if there is one.
    builds: Vec<InstalledBuild>,
    /// The index of the build with which each member was last started.
    used: Vec<usize>,
    supervisor: Supervisor,
}

#[derive(Debug)]
struct InstalledBuild {
    build: Build,
    settings: SystemSettings,
    program: PathBuf,
    /// The filter on the members' syncs, or the reason why they have none.
    filter: Result<SyncFilter, BlindSpot>,
}

impl LocalMembers {
    /// Finds the programs and creates the folder, but starts no member.
    pub(super) fn new(
        point: &Point,
        run: u64,
        plan: &ClusterPlan,
        filter: Option<SyncFilter>,
        has_slow_disk: bool,
    ) -> io::Result<Self> {
        let install = |build: Build| {
            let program = check_members(&build, has_slow_disk)?;
            let settings = SystemSettings::of(&build.point).with_plan(plan);
            build.description.map_or(Ok(()), |description| description.prepare_image(&settings))?;
            let filter =
                filter.ok_or(BlindSpot::NoFilter).and_then(|it| obstacle_to_filter(&build).map_or(Ok(it), Err));
            Ok(InstalledBuild { build, settings, program, filter })
        };
        let upgraded = Build::upgraded(point).map_err(io::Error::other)?;
        let builds: Result<_, String> = [Build::of(point)].into_iter().chain(upgraded).map(install).collect();
        let builds = builds.map_err(io::Error::other)?;
        let names = (0..plan.addresses.len()).map(|id| format!("member {id}")).collect();
        let mut supervisor = Supervisor::new(names, &log::folder(point, run))?;
        supervisor.secret.clone_from(&plan.secret);
        Ok(Self { builds, used: vec![0; plan.addresses.len()], supervisor })
    }
}

impl MemberProcesses for LocalMembers {
    fn start(&mut self, id: usize, is_upgraded: bool, network: &Network) -> io::Result<Vec<String>> {
        let folder = self.supervisor.folder(id);
        let is_first_start = !folder.exists();
        fs::create_dir_all(&folder)?;
        let index = if is_upgraded { self.builds.len() - 1 } else { 0 };
        let previous =
            Some(std::mem::replace(&mut self.used[id], index)).filter(|&it| it != index).map(|it| &self.builds[it]);
        let InstalledBuild { build, settings, program, filter } = &self.builds[index];
        let plan = MemberPlan { id, cluster: &settings.cluster, program, folder: &folder, is_first_start };
        let launch = match build.description {
            Some(description) => description.member_launch(
                settings,
                &plan,
                previous.and_then(|it| Some((it.build.description?, &it.settings))),
            )?,
            None => Launch::of(&build.adapter.command(settings, &plan)?),
        };
        let launch = Launch { sync_filter: filter.ok(), ..launch };
        if previous.is_some() {
            self.supervisor.log_event(id, if is_upgraded { "upgraded" } else { "rolled back" });
        }
        network.at(NodeId(id as u32), || self.supervisor.start(id, &launch))??;
        Ok(launch.command.iter().map(|word| word.to_string_lossy().replace(&settings.secret, "[secret]")).collect())
    }

    fn stop(&mut self, id: usize, network: &Network) -> io::Result<()> {
        let InstalledBuild { build, settings, .. } = &self.builds[self.used[id]];
        let (command, signal) = match build.description {
            Some(it) => (it.stop_launch(settings, id, &self.supervisor.folder(id))?, it.stop_signal),
            None => (None, Signal::TERM),
        };
        network.at(NodeId(id as u32), || self.supervisor.stop(id, command.as_ref(), signal))?
    }

    fn stop_outcome(&mut self, id: usize) -> Option<StopOutcome> {
        self.supervisor.stop_outcome(id)
    }

    fn kill(&mut self, id: usize) {
        self.supervisor.kill(id);
    }

    fn check(&mut self) -> io::Result<()> {
        self.supervisor.check()
    }

    fn take_failed(&mut self) -> Option<usize> {
        self.supervisor.failed.take()
    }

    fn set_paused(&self, id: usize, is_paused: bool) {
        self.supervisor.set_paused(id, is_paused);
    }

    fn set_sync_delay(&mut self, id: usize, extra: Duration) -> u64 {
        self.supervisor.set_sync_delay(id, extra)
    }

    fn blind_spot(&self, id: usize) -> Option<BlindSpot> {
        self.builds[self.used[id]].filter.err().or_else(|| self.supervisor.blind_spot(id))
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

/// Returns the program of a build. Fails if this machine lacks it, or cannot give its members their links or the fault `slow-disk`.
pub(crate) fn check_members(build: &Build, has_slow_disk: bool) -> Result<PathBuf, String> {
    let (point, system) = (&build.point, build.point.cluster.protocol);
    let program = build.adapter.program(&SystemSettings::of(point))?;
    match obstacle_to_filter(build) {
        Some(BlindSpot::Daemon) if point.network.emulation == Emulation::Packets => Err(format!(
            "Docker's daemon starts the members of {system} outside of the run's emulated links; use Podman, or leave out \
             `network.emulation` and the faults that need it"
        )),
        Some(obstacle) if has_slow_disk => {
            Err(format!("the fault slow-disk cannot reach {system}: {obstacle}; leave the fault out"))
        }
        _ => Ok(program),
    }
}

fn obstacle_to_filter(build: &Build) -> Option<BlindSpot> {
    if build.description.is_some_and(|description| description.has_daemon(&build.point)) {
        return Some(BlindSpot::Daemon);
    }
    (!SyncDelay::is_available()).then_some(BlindSpot::NoFilter)
}
