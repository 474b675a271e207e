//! The part of a system in a rolling restart: the preparation of an upgrade, and the wait for each member to come back.

use std::io;
use std::time::Instant;

use quorumbench_machines::process::error::ending;
use quorumbench_protocols::Nanos;

use super::formation::setup_of;
use super::members::StartedMembers;
use super::{Returning, START_PATIENCE, SystemCluster};
use crate::adapter::SystemSettings;
use crate::upgrade::Build;

impl SystemCluster {
    /// Runs the commands of `upgrade` of the build that members are to get. Returns whether they have succeeded.
    pub(super) fn prepare_build(&mut self, is_upgrade: bool) -> io::Result<bool> {
        if std::mem::replace(&mut self.rolling.is_upgrade, is_upgrade) != is_upgrade {
            let Some(upgraded) = Build::upgraded(&self.service.point).map_err(io::Error::other)? else {
                return Ok(true);
            };
            let build = if is_upgrade { upgraded } else { Build::of(&self.service.point) };
            if let Some((description, members)) =
                build.description.filter(|it| !it.upgrade.is_empty()).zip(self.members.as_ref())
            {
                let settings = SystemSettings::of(&build.point).with_plan(&members.plan);
                setup_of(&mut self.members).start(description, None, &settings, &self.network)?;
                self.rolling.preparing_since = Some(Instant::now());
            }
        }
        let Some(since) = self.rolling.preparing_since else { return Ok(true) };
        let setup = setup_of(&mut self.members);
        let problem = match setup.take_exit_status()? {
            Some(status) if status.success() => return Ok(self.rolling.preparing_since.take().is_some()),
            Some(status) => ending(status),
            None if since.elapsed() > START_PATIENCE => format!("has not ended after {} s", START_PATIENCE.as_secs()),
            None => return Ok(false),
        };
        self.service.fail(&io::Error::other(format!("the command `upgrade` {problem}{}", setup.last_words())));
        Ok(false)
    }

    pub(super) fn await_return(&mut self, member: usize, restarted_at: Nanos) {
        self.rolling.returning = Some(Returning { member, restarted_at, progress: (0, Instant::now()) });
    }

    /// Returns whether a member has said since some time that it serves, and the cluster has a leader.
    pub(super) fn has_returned(&self, member: usize, since: Nanos) -> bool {
        self.service.hurry();
        let board = self.service.board.lock();
        let own = &board.members[member];
        own.answered_question_at >= since && own.status.serves && (board.leader.is_some() || board.is_routed)
    }

    /// Stops the rolling restart if its last member has made no progress for a minute.
    pub(super) fn check_return(&mut self) {
        let Some(Returning { member, restarted_at, mut progress }) = self.rolling.returning.take() else { return };
        let has_returned = self.has_returned(member, restarted_at);
        if has_returned && self.faults[member].behind.is_empty() {
            return;
        }
        let applied = self.service.board.lock().members[member].status.applied;
        progress = if applied > progress.0 { (applied, Instant::now()) } else { progress };
        let patience = START_PATIENCE + 4 * self.service.point.cluster.election_timeout;
        if progress.1.elapsed() < patience {
            self.rolling.returning = Some(Returning { member, restarted_at, progress });
            return;
        }
        let why = if has_returned {
            let words = self.members.as_ref().map(|members| members.last_words(member)).unwrap_or_default();
            format!("it has applied nothing for {} s, and is still behind{words}", patience.as_secs())
        } else {
            self.why_not_ready(patience)
        };
        self.service.fail(&io::Error::other(format!("member {member} did not come back: {why}")));
        self.kill_member(member);
    }

    /// Handles the error of a check in a rolling restart. If a member has ended, the load stops, and its results are kept.
    pub(super) fn give_up_member(&mut self, error: io::Error) -> io::Result<()> {
        let is_rolling = self.service.point.has_rolling_restart();
        let Some(member) = self.members.as_mut().filter(|_| is_rolling).and_then(StartedMembers::take_failed) else {
            return Err(error);
        };
        let is_returning = self.rolling.returning.take().is_some_and(|it| it.member == member);
        self.service.fail(&if is_returning {
            io::Error::other(format!("a member did not come back: {error}"))
        } else {
            error
        });
        self.kill_member(member);
        Ok(())
    }
}
