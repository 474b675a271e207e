//! Members on the hosts of a run, each reached through its [keeper](mod@super::keeper).

use std::io::{self, ErrorKind};
use std::time::Duration;

use parking_lot::Mutex;
use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::StopOutcome;
use quorumbench_machines::host::NodeCpus;
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::channel::{Inlet, Outlet};
use quorumbench_machines::process::error::ending;
use quorumbench_machines::process::syncs::{BlindSpot, SyncFilter};
use quorumbench_machines::remote::{PointHosts, RemoteChild};
use quorumbench_protocols::PeerSet;
use serde::de::DeserializeOwned;

use super::MemberProcesses;
use super::keeper::{Assignment, KeeperFailure, Request, SUBCOMMAND};
use super::supervisor::MemberUsage;
use crate::adapter::ClusterPlan;
use crate::upgrade;

/// The keepers of all members. A request takes a round trip. If it fails, the next check tells why.
#[derive(Debug)]
pub(super) struct HostedMembers {
    keepers: Vec<Mutex<Keeper>>,
}

/// The conductor's handle on a keeper.
#[derive(Debug)]
struct Keeper {
    id: usize,
    host: String,
    process: RemoteChild,
    outlet: Outlet,
    inlet: Inlet,
    /// The reason why it answers no more, with the name of its host.
    failure: Option<String>,
    failure_kind: ErrorKind,
    /// The member's output, which came with that reason.
    last_log: Vec<u8>,
    /// True once the run goes on without its member.
    is_given_up: bool,
    /// The members that its member's packets do not reach, and those whose packets do not reach it.
    cuts: [PeerSet; 2],
}

impl HostedMembers {
    /// Starts a keeper for each member, and waits until all have found the program.
    pub(super) fn new(
        point: &Point,
        hosts: &PointHosts,
        plan: &ClusterPlan,
        filter: Option<SyncFilter>,
    ) -> io::Result<Self> {
        let (has_slow_disk, has_partition) = (point.has_slow_disk(), point.has_partition());
        if has_partition {
            hosts.check_own_networks(point)?;
        }
        let mut members = Self { keepers: Vec::new() };
        for id in 0..point.cluster.replicas {
            let (point, plan, upgrade) = (point.clone(), plan.clone(), upgrade::loaded().cloned());
            let mut assignment = Assignment { point, id, plan, filter, has_slow_disk, has_partition, upgrade };
            hosts.adapt(id, &mut NodeCpus::default(), &mut assignment.point);
            let keeper = Keeper::start(hosts, &assignment);
            let keeper = keeper.map_err(|error| io::Error::other(format!("{}: {error}", hosts.name(id))))?;
            members.keepers.push(keeper.into());
        }
        let mut failures = Vec::new();
        for error in members.keepers.iter().filter_map(|keeper| keeper.lock().receive::<()>().err()) {
            let failure = error.to_string();
            failures.extend((!failures.contains(&failure)).then_some(failure));
        }
        if failures.is_empty() { Ok(members) } else { Err(io::Error::other(failures.join("\n"))) }
    }

    fn ask<T: DeserializeOwned>(&self, id: usize, request: Request) -> io::Result<T> {
        let mut keeper = self.keepers[id].lock();
        // A keeper that has ended has left its reason to be received.
        let _ = keeper.outlet.send(&request);
        keeper.receive()
    }
}

impl MemberProcesses for HostedMembers {
    fn start(&mut self, id: usize, is_upgraded: bool, _: &Network) -> io::Result<Vec<String>> {
        self.ask(id, Request::Start { is_upgraded })
    }

    fn stop(&mut self, id: usize, _: &Network) -> io::Result<()> {
        self.ask(id, Request::Stop)
    }

    fn stop_outcome(&mut self, id: usize) -> Option<StopOutcome> {
        self.ask(id, Request::StopOutcome).ok()?
    }

    fn set_cuts(&self, id: usize, cuts: [PeerSet; 2]) {
        if std::mem::replace(&mut self.keepers[id].lock().cuts, cuts) != cuts {
            let _ = self.ask::<()>(id, Request::SetCuts(cuts));
        }
    }

    fn take_failed(&mut self) -> Option<usize> {
        let mut keepers = self.keepers.iter_mut().map(Mutex::get_mut);
        let failed = keepers.find(|keeper| !keeper.is_given_up && !keeper.last_log.is_empty())?;
        failed.is_given_up = true;
        Some(failed.id)
    }

    fn kill(&mut self, id: usize) {
        let _ = self.ask::<()>(id, Request::Kill);
    }

    fn check(&mut self) -> io::Result<()> {
        let mut keepers = self.keepers.iter_mut().map(Mutex::get_mut).filter(|keeper| !keeper.is_given_up);
        let failed = keepers.find(|keeper| keeper.failure.is_some() || keeper.process.has_ended());
        failed.map_or(Ok(()), Keeper::receive)
    }

    fn set_paused(&self, id: usize, is_paused: bool) {
        let _ = self.ask::<()>(id, Request::SetPaused(is_paused));
    }

    fn set_sync_delay(&mut self, id: usize, extra: Duration) -> u64 {
        self.ask(id, Request::SetSyncDelay(extra)).unwrap_or_default()
    }

    fn blind_spot(&self, id: usize) -> Option<BlindSpot> {
        self.ask(id, Request::BlindSpot).unwrap_or_default()
    }

    fn has_running_thread(&self, id: usize) -> bool {
        self.ask(id, Request::HasRunningThread).unwrap_or_default()
    }

    fn usage(&self, id: usize) -> MemberUsage {
        self.ask(id, Request::Usage).unwrap_or_default()
    }

    fn log(&self, id: usize) -> Vec<u8> {
        self.ask(id, Request::Log).unwrap_or_else(|_| self.keepers[id].lock().last_log.clone())
    }
}

impl Drop for HostedMembers {
    /// Waits until each keeper has ended its member, and removed its files.
    fn drop(&mut self) {
        self.keepers.iter().for_each(|keeper| keeper.lock().outlet.end());
        self.keepers.iter().for_each(|keeper| drop(keeper.lock().process.wait()));
    }
}

impl Keeper {
    fn start(hosts: &PointHosts, assignment: &Assignment) -> io::Result<Self> {
        let id = assignment.id;
        let (process, stream) = hosts.start(SUBCOMMAND, id)?;
        let outlet = Outlet::new(stream.try_clone()?);
        // The first answer tells why a keeper did not start.
        let _ = outlet.send(&assignment.point.cluster.protocol.description_file());
        let _ = outlet.send(assignment);
        Ok(Self {
            id,
            host: hosts.name(id).to_owned(),
            process,
            outlet,
            inlet: Inlet::new(stream),
            failure: None,
            failure_kind: ErrorKind::Other,
            last_log: Vec::new(),
            is_given_up: false,
            cuts: [PeerSet::EMPTY; 2],
        })
    }

    /// Waits for the next answer. After a failure, it returns that one again.
    fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        if let Some(failure) = &self.failure {
            return Err(io::Error::new(self.failure_kind, failure.clone()));
        }
        let why = match self.inlet.receive::<Result<T, KeeperFailure>>() {
            Ok(Some(Ok(answer))) => return Ok(answer),
            Ok(Some(Err(KeeperFailure { message, is_of_filter, log }))) => {
                self.failure_kind = if is_of_filter { ErrorKind::Unsupported } else { ErrorKind::Other };
                self.last_log = log;
                message
            }
            Ok(None) | Err(_) => {
                self.outlet.end();
                match self.process.wait() {
                    Ok((status, _)) => format!("the process that watches member {} {}", self.id, ending(status)),
                    Err(lost) => lost.to_string(),
                }
            }
        };
        Err(io::Error::new(self.failure_kind, self.failure.insert(format!("{}: {why}", self.host)).clone()))
    }
}
