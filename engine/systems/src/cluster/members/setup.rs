//! The commands of a description's `setup` and `upgrade`, which run beside the clients.

use std::io;
use std::process::ExitStatus;

use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::reports::system::MemberLog;
use quorumbench_machines::packets::Network;
use quorumbench_protocols::NodeId;

use super::drivers::folder_beside_clients;
use super::last_words;
use super::supervisor::Supervisor;
use crate::adapter::SystemSettings;
use crate::adapter::keys::UPGRADE_TO;
use crate::described::description::Description;

/// Runs the commands one after another, all in one folder. Dropping it ends what they have started, and removes their files.
#[derive(Debug)]
pub(crate) struct Setup {
    supervisor: Supervisor,
}

impl Setup {
    /// Returns `None` if the point has no such commands.
    pub(super) fn of(point: &Point) -> io::Result<Option<Self>> {
        if Description::of(point).is_none_or(|it| it.setup.is_empty() && point.system_text(UPGRADE_TO).is_none()) {
            return Ok(None);
        }
        Ok(Some(Self { supervisor: Supervisor::new(vec!["setup".into()], &folder_beside_clients(point))? }))
    }

    /// Starts a command of `setup`, or those of `upgrade` for no index. They run in the network of the first member, so that no emulated
    /// link delays them.
    pub(crate) fn start(
        &mut self,
        description: &Description,
        index: Option<usize>,
        settings: &SystemSettings,
        network: &Network,
    ) -> io::Result<()> {
        self.supervisor.secret.clone_from(&settings.secret);
        let launch = description.setup_launch(settings, index, &self.supervisor.folder(0))?;
        network.at(NodeId(settings.first_leader as u32), || self.supervisor.start(0, &launch))?
    }

    /// Returns `None` while the command runs.
    pub(crate) fn take_exit_status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.supervisor.take_exit_status(0)
    }

    /// Quotes the last command.
    pub(crate) fn last_words(&self) -> String {
        last_words::of(&self.supervisor.log(0))
    }

    pub(super) fn log(&self) -> MemberLog {
        MemberLog { file: "setup.log".into(), bytes: self.supervisor.log(0) }
    }
}
