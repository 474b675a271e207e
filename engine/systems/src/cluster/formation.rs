//! Starts the members of a system in their order, and waits until they have formed a cluster.

use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::process::ExitStatus;
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::text::console::note;
use quorumbench_config::threading::spawn_named;
use quorumbench_machines::process::error::ending;
use quorumbench_protocols::NodeId;

use super::board::WatchedMember;
use super::members::{Drivers, Setup, StartedMembers};
use super::{PAUSE, START_PATIENCE, SystemCluster, attach};
use crate::adapter::address::MemberAddress;
use crate::adapter::connection::MemberConnection;
use crate::adapter::{MemberPorts, SystemReply, SystemRequest};
use crate::described::database::Database;
use crate::described::description::Description;

impl SystemCluster {
    /// Starts the members, unless they run already, and waits until they serve.
    ///
    /// Fails if a member exits or daemonizes, if a command of `setup` still fails after a minute, if the cluster is
    /// not ready after a minute, or if every member claims to lead for ten seconds.
    pub(super) fn form(&mut self, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        let first = self.service.settings.first_leader;
        let others: Vec<usize> = (0..self.service.addresses.len()).filter(|&id| id != first).collect();
        if self.members.as_ref().is_none_or(|members| members.is_up(first)) {
            self.start_drivers(goes_on)?;
            self.start_pollers()?;
        } else if let Some(description) = self.service.info.description {
            self.start_member(first)?;
            self.form_described(description, &others, goes_on)?;
        } else {
            self.start_member(first)?;
            self.wait_until(&|cluster| Ok(cluster.listens(first)), goes_on)?;
            others.iter().try_for_each(|&id| self.start_member(id))?;
            self.start_pollers()?;
        }
        self.wait_until(&Self::serves, goes_on)
    }

    /// Waits until a condition holds. It fails if a member ends, or if that takes too long.
    pub(super) fn wait_until(
        &mut self,
        is_so: &dyn Fn(&Self) -> io::Result<bool>,
        goes_on: &mut dyn FnMut() -> bool,
    ) -> io::Result<()> {
        let usual = if self.members.is_some() { START_PATIENCE } else { ATTACH_PATIENCE };
        let patience = usual + 4 * self.service.point.cluster.election_timeout;
        let began = Instant::now();
        let mut all_lead_since = None;
        while !is_so(self)? {
            self.look(goes_on)?;
            if began.elapsed() > patience {
                return Err(io::Error::other(self.why_not_ready(patience)));
            }
            all_lead_since = self.all_claim_to_lead().then(|| all_lead_since.unwrap_or_else(Instant::now));
            if all_lead_since.is_some_and(|since| since.elapsed() > MAX_ALL_LEAD) {
                return Err(io::Error::other(self.why_all_lead()));
            }
            self.service.hurry();
            thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// Returns whether all started members serve, or enough of a user's.
    pub(super) fn serves(&self) -> io::Result<bool> {
        if self.members.is_none() {
            return attach::serves(&self.service);
        }
        self.check_refusals()?;
        let board = self.service.board.lock();
        let leaders = board.members.iter().filter(|member| member.status.leads).count();
        Ok(board.leader.is_some()
            && board.serving().count() == board.members.len()
            && (leaders == 1 || !self.tells_roles()))
    }

    /// Starts the rest of a described cluster, whose first member runs.
    fn form_described(
        &mut self,
        description: &Description,
        others: &[usize],
        goes_on: &mut dyn FnMut() -> bool,
    ) -> io::Result<()> {
        let has_join = !description.join.is_empty();
        if !has_join {
            others.iter().try_for_each(|&id| self.start_member(id))?;
            self.run_setup(description, goes_on)?;
        }
        self.start_drivers(goes_on)?;
        // Without the setup, a status may fail for good.
        self.set_up(description, goes_on)?;
        self.start_pollers()?;
        if !has_join {
            return Ok(());
        }
        // Many systems refuse a change of membership while another is in progress.
        let mut last = self.service.settings.first_leader;
        for &id in others {
            let has_joined = |cluster: &Self| {
                cluster.check_refusals()?;
                let board = cluster.service.board.lock();
                Ok(board.leader.is_some() && board.members[last].status.serves)
            };
            self.wait_until(&has_joined, goes_on)?;
            self.start_member(id)?;
            last = id;
        }
        self.run_setup(description, goes_on)
    }

    /// Runs each command of `setup` until it succeeds.
    fn run_setup(&mut self, description: &Description, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        let patience = START_PATIENCE + 4 * self.service.point.cluster.election_timeout;
        for index in 0..description.setup.len() {
            let (began, mut is_told) = (Instant::now(), false);
            loop {
                let problem = match self.try_setup(description, index, patience, goes_on)? {
                    Some(status) if status.success() => break,
                    Some(_) if began.elapsed() < patience => {
                        if !is_told && began.elapsed() > USUAL_SETUP_TIME {
                            is_told = true;
                            note(&format!(
                                "note: waiting for the members to start, at command {} of `setup`",
                                index + 1
                            ));
                        }
                        thread::sleep(SETUP_COMMAND_PAUSE);
                        continue;
                    }
                    Some(status) => format!("still fails after {} s: it {}", patience.as_secs(), ending(status)),
                    None => format!("has not ended after {} s", patience.as_secs()),
                };
                let words = setup_of(&mut self.members).last_words();
                return Err(io::Error::other(format!("command {} of `setup` {problem}{words}", index + 1)));
            }
        }
        Ok(())
    }

    /// Runs a command of `setup` once. Returns `None` if it has not ended in time.
    fn try_setup(
        &mut self,
        description: &Description,
        index: usize,
        patience: Duration,
        goes_on: &mut dyn FnMut() -> bool,
    ) -> io::Result<Option<ExitStatus>> {
        let began = Instant::now();
        setup_of(&mut self.members).start(description, Some(index), &self.service.settings, &self.network)?;
        loop {
            self.look(goes_on)?;
            let status = setup_of(&mut self.members).take_exit_status()?;
            if status.is_some() || began.elapsed() > patience {
                return Ok(status);
            }
            thread::sleep(PAUSE);
        }
    }

    /// Starts the drivers once the members listen, since many client libraries do not retry their first connection.
    pub(super) fn start_drivers(&mut self, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        if self.service.settings.drivers.is_empty() {
            return Ok(());
        }
        let began = Instant::now();
        let is_ready = |cluster: &Self| {
            let mut started =
                (0..cluster.faults.len()).filter(|&id| cluster.members.as_ref().is_some_and(|it| it.is_up(id)));
            Ok(started.all(|id| cluster.listens(id)) || began.elapsed() > ATTACH_PATIENCE)
        };
        self.wait_until(&is_ready, goes_on)?;
        self.drivers.as_mut().map_or(Ok(()), |drivers| drivers.start(&self.service.settings, &self.network))?;
        let began = Instant::now();
        while let Some(drivers) = self.drivers.as_ref().filter(|drivers| !drivers.listen(&self.network)) {
            if began.elapsed() > START_PATIENCE {
                let (seconds, words) = (START_PATIENCE.as_secs(), drivers.last_words());
                return Err(io::Error::other(format!(
                    "the driver does not listen at {{driver}} after {seconds} s{words}"
                )));
            }
            self.look(goes_on)?;
            thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// Sends each request of `setup` to the first member, until it succeeds.
    fn set_up(&mut self, description: &Description, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        let first = self.service.settings.first_leader;
        let settings = self.service.settings_for(first);
        let began = Instant::now();
        let mut index = 0;
        while let Some(session) = description.setup_session(&settings, index) {
            let open = || MemberConnection::open(&self.service.addresses[first], session);
            // Each try has a time of its own, so that the last one ends with the server's reason and not with our deadline.
            let tried_at = Instant::now();
            let gives_up = &mut || tried_at.elapsed() > START_PATIENCE || !goes_on();
            let asked = self
                .network
                .at(NodeId(first as u32), open)?
                .and_then(|mut it| it.ask(&[SystemRequest::Status], gives_up));
            let why = match asked.map(|mut replies| replies.remove(0)) {
                Ok(
                    SystemReply::Refused(why)
                    | SystemReply::Unknown(why)
                    | SystemReply::Retry(why)
                    | SystemReply::Failed(why),
                ) => why,
                Ok(_) => {
                    index += 1;
                    continue;
                }
                Err(error) if error.kind() == ErrorKind::PermissionDenied => return Err(error),
                Err(error) => error.to_string(),
            };
            self.look(goes_on)?;
            if began.elapsed() > START_PATIENCE {
                let (number, seconds) = (index + 1, START_PATIENCE.as_secs());
                return Err(io::Error::other(format!(
                    "request {number} of `setup` still fails after {seconds} s: {why}"
                )));
            }
            thread::sleep(SETUP_PAUSE);
        }
        Ok(())
    }

    fn start_pollers(&mut self) -> io::Result<()> {
        for member in 0..self.service.addresses.len() {
            let service = self.service.clone();
            let start = || spawn_named(format!("status {member}"), move || service.poll(member));
            self.pollers.push(self.network.at(self.service.node_beside(member), start)??);
        }
        if self.members.is_none() && self.service.database() == Some(Database::Resp) {
            let service = self.service.clone();
            self.pollers.push(spawn_named("topology", move || service.poll_further_nodes())?);
        }
        Ok(())
    }

    /// Returns whether a started member accepts connections from clients. A user's own counts as doing so.
    pub(super) fn listens(&self, id: usize) -> bool {
        let connects = |ports: &MemberPorts| {
            let connect = || TcpStream::connect_timeout(&ports.client, ATTACH_PATIENCE).is_ok();
            self.network.at(NodeId(id as u32), connect).unwrap_or(false)
        };
        self.service.settings.cluster.get(id).is_none_or(connects)
    }

    /// Fails if a member has refused a status request for good. One that has served before may only be replaying its log.
    fn check_refusals(&self) -> io::Result<()> {
        if self.restarted.is_some() {
            return Ok(());
        }
        let board = self.service.board.lock();
        for (member, address) in board.members.iter().zip(&self.service.addresses) {
            if let Some(error) = member.error.as_ref().filter(|error| error.kind() == ErrorKind::PermissionDenied) {
                return Err(io::Error::other(format!("{}: {error}", address.name)));
            }
        }
        Ok(())
    }

    /// Returns whether these are started members of a described system that tell their roles. Several endpoints may reach one leader.
    fn tells_roles(&self) -> bool {
        self.members.is_some() && self.service.info.description.is_some_and(Description::has_status)
    }

    fn all_claim_to_lead(&self) -> bool {
        let board = self.service.board.lock();
        self.tells_roles() && board.members.len() > 1 && board.members.iter().all(|member| member.status.leads)
    }

    fn why_all_lead(&self) -> String {
        let has_http = self.service.info.description.is_some_and(|description| description.http().is_some());
        let cause = if has_http { "`leads` matches too much, or they" } else { "they" };
        format!("every member claims to lead, so {cause} never joined one cluster{}", self.last_responses())
    }

    pub(super) fn why_not_ready(&self, patience: Duration) -> String {
        let seconds = patience.as_secs();
        let id = self.service.board.lock().members.iter().position(|member| !member.status.serves).unwrap_or_default();
        let words = self.members.as_ref().map(|members| members.last_words(id)).unwrap_or_default();
        if self.service.info.description.is_none() {
            let why = self.service.board.lock().members[id]
                .error
                .as_ref()
                .map_or("it knows no leader".into(), ToString::to_string);
            return format!("{} is not ready after {seconds} s: {why}{words}", self.service.addresses[id].name);
        }
        let outputs = [
            (format!("member {id}"), words),
            ("the driver".into(), self.drivers.as_ref().map(Drivers::last_words).unwrap_or_default()),
        ];
        let outputs = outputs
            .iter()
            .filter(|(_, words)| !words.is_empty())
            .map(|(name, words)| format!("\n  {name} still runs{words}"));
        let condition = match self.members {
            Some(_) => "one member must lead, and all others must know a leader",
            None => "no endpoint leads, so they may be read-only replicas whose leader is down",
        };
        format!(
            "the cluster is not ready after {seconds} s; {condition}{}{}",
            self.last_responses(),
            outputs.collect::<String>()
        )
    }

    /// Returns a line for each member, with its last response to a status request.
    fn last_responses(&self) -> String {
        let (board, now) = (self.service.board.lock(), self.service.control.clock().now());
        let line = |(member, address): (&WatchedMember, &MemberAddress)| {
            let status = &member.status;
            let silence = Duration::from_nanos(member.asked_at.map_or(0, |at| now.saturating_since(at)));
            let news = match (&member.error, status.leads, status.serves) {
                (None, _, true) if silence > MAX_SILENCE => format!("has not answered for {} s", silence.as_secs()),
                (Some(error), ..) if error.kind() == ErrorKind::TimedOut => SILENT.into(),
                (Some(error), ..) => format!("has no status: {error}"),
                (None, ..) if status.response.is_empty() && !status.serves => SILENT.into(),
                (None, true, _) => format!("leads, by {}", status.response),
                (None, false, true) => format!("follows, by {}", status.response),
                (None, false, false) => format!("knows no leader, by {}", status.response),
            };
            format!("\n  {} {}", address.name, news.trim_end_matches(", by "))
        };
        board.members.iter().zip(&self.service.addresses).map(line).collect()
    }
}

pub(super) fn setup_of(members: &mut Option<StartedMembers>) -> &mut Setup {
    members.as_mut().and_then(|members| members.setup.as_mut()).expect("the description has commands in `setup`")
}

const SILENT: &str = "sends no complete response to `status`; it must end and flush each response";
const ATTACH_PATIENCE: Duration = Duration::from_secs(10);
/// The time for which members may each lead a cluster of their own before they join.
const MAX_ALL_LEAD: Duration = Duration::from_secs(10);
/// The age of an open request beyond which the status before it is no news.
const MAX_SILENCE: Duration = Duration::from_secs(2);
const SETUP_PAUSE: Duration = Duration::from_millis(100);
const USUAL_SETUP_TIME: Duration = Duration::from_secs(15);
/// A command takes more CPU time than a request, which the starting members need.
const SETUP_COMMAND_PAUSE: Duration = Duration::from_millis(250);
