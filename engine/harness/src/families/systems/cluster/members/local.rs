//! Members that are children of this process.

use std::fs;
use std::io;
use std::path::PathBuf;

use quorumbench_protocols::NodeId;

use super::MemberProcesses;
use super::supervisor::{MemberUsage, Supervisor};
use crate::cluster::nodes::log;
use crate::families::systems::adapter::{MemberPlan, MemberPorts, System, SystemSettings};
use crate::packets::Network;
use crate::spec::Point;

/// Members on this machine, each with a folder. Dropping them ends all processes, and removes all files.
#[derive(Debug)]
pub(super) struct LocalMembers {
    adapter: &'static dyn System,
    settings: SystemSettings,
    program: PathBuf,
    ports: Vec<MemberPorts>,
    supervisor: Supervisor,
}

impl LocalMembers {
    /// Finds the program and creates the folder, but starts no member.
    pub(super) fn new(
        point: &Point,
        adapter: &'static dyn System,
        run: u64,
        ports: &[MemberPorts],
    ) -> io::Result<Self> {
        let settings = SystemSettings::of(point);
        let names = (0..ports.len()).map(|id| format!("member {id}")).collect();
        Ok(Self {
            adapter,
            program: adapter.program(&settings).map_err(io::Error::other)?,
            settings,
            ports: ports.to_vec(),
            supervisor: Supervisor::new(names, &log::folder(point, run))?,
        })
    }
}

impl MemberProcesses for LocalMembers {
    fn start(&mut self, id: usize, network: &Network) -> io::Result<Vec<String>> {
        let folder = self.supervisor.folder(id);
        let is_first_start = !folder.exists();
        fs::create_dir_all(&folder)?;
        let plan = MemberPlan { id, cluster: &self.ports, program: &self.program, folder: &folder, is_first_start };
        let command = self.adapter.command(&self.settings, &plan)?;
        network.at(NodeId(id as u32), || self.supervisor.start(id, &command))??;
        let words = [command.get_program()].into_iter().chain(command.get_args());
        Ok(words.map(|word| word.to_string_lossy().into_owned()).collect())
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
