//! The keeper: the process `quorumbench keeper`, which starts, signals and watches one member on a host.
//!
//! The keeper is a child of the host's agent, as a replica is, and ends with it. The member is the keeper's child, with a sweeper,
//! as on the conductor's machine.
//!
//! The keeper answers its [`Assignment`] and each [`Request`] with a `Result`. A [`KeeperFailure`] is its last message, and comes
//! unasked if the member ends.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use quorumbench_config::spec::{DescriptionFile, Placement, Point};
use quorumbench_config::threading::spawn_named;
use quorumbench_harness::cluster::real::endpoint::fresh_run;
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::channel::{Inlet, Outlet};
use quorumbench_machines::process::child::{self, ChildError};
use quorumbench_machines::process::firewall::Firewall;
use quorumbench_machines::process::syncs::SyncFilter;
use quorumbench_protocols::PeerSet;
use serde::{Deserialize, Serialize};

use super::MemberProcesses as _;
use super::local::LocalMembers;
use crate::adapter::ClusterPlan;

/// Subcommand that starts a keeper.
pub(super) const SUBCOMMAND: &str = "keeper";

/// The message to a keeper that follows the description of its system, if that has one. The keeper answers `()` once it has
/// found the program.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Assignment {
    /// The point, with the host's folder for logs.
    pub(super) point: Point,
    pub(super) id: usize,
    pub(super) plan: ClusterPlan,
    pub(super) filter: Option<SyncFilter>,
    pub(super) has_slow_disk: bool,
    pub(super) has_partition: bool,
    /// The description that its upgrade names.
    pub(super) upgrade: Option<DescriptionFile>,
}

/// A request about the member. Each names the type of its answer, unless that is `()`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Starts it, and returns its command line: `Vec<String>`.
    Start {
        is_upgraded: bool,
    },
    Stop,
    /// Returns the end of that stop: `Option<StopOutcome>`.
    StopOutcome,
    /// Drops the packets that it sends to some members, and those that it gets from others.
    SetCuts([PeerSet; 2]),
    Kill,
    SetPaused(bool),
    /// Returns the number of syncs that were delayed since the last such request: `u64`.
    SetSyncDelay(Duration),
    /// Returns a reason why some syncs may not be delayed: `Option<BlindSpot>`.
    BlindSpot,
    /// Returns whether the member has a thread that is not stopped: `bool`.
    HasRunningThread,
    /// The member's CPU time and memory: `MemberUsage`.
    Usage,
    /// Returns the member's output: `Vec<u8>`.
    Log,
}

/// The reason why a keeper ends, with the output of its member.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct KeeperFailure {
    pub(super) message: String,
    /// True if the filter on the member's syncs may be the cause.
    pub(super) is_of_filter: bool,
    pub(super) log: Vec<u8>,
}

/// Keeps the member that the run at the other end of standard input assigns, until the run closes that.
pub fn keeper() -> Result<(), ChildError> {
    let setting = ["cluster.placement", Placement::Hosts.name()];
    let by_hand = || ChildError::ByHand { subcommand: SUBCOMMAND, setting };
    let stream = child::parent()?.ok_or_else(by_hand)?;
    // Children run the program that this process runs, even if its file has been replaced meanwhile.
    child::set_program("/proc/self/exe");
    let outlet = Outlet::new(stream.try_clone()?);
    let mut inlet = Inlet::new(stream);
    let Ok(Some(description)) = inlet.receive::<Option<DescriptionFile>>() else { return Err(by_hand()) };
    description.as_ref().map(DescriptionFile::register).transpose().map_err(|_| ChildError::Failed)?;
    let Ok(Some(assignment)) = inlet.receive() else { return Err(by_hand()) };
    inlet.wait_for_ever();
    let Assignment { point, id, plan, filter, has_slow_disk, has_partition, upgrade } = assignment;
    upgrade.as_ref().map(crate::upgrade::load).transpose().map_err(|_| ChildError::Failed)?;
    let fail = |error: io::Error, log| {
        // If the run cannot be told, it has ended.
        let is_of_filter = error.kind() == io::ErrorKind::Unsupported;
        let _ = outlet.send(&Err::<(), _>(KeeperFailure { message: error.to_string(), is_of_filter, log }));
        ChildError::Failed
    };
    let firewall = has_partition.then(Firewall::open).transpose().map_err(|error| fail(error, Vec::new()))?;
    // Keepers that share a host have a folder each.
    let members = LocalMembers::new(&point, fresh_run(), &plan, filter, has_slow_disk);
    let mut members = members.map_err(|error| fail(error, Vec::new()))?;
    serve(&mut members, id, &plan, firewall, inlet, &outlet).map_err(|error| fail(error, members.log(id)))
}

/// Carries out requests on this thread, with which the kernel ends the member.
fn serve(
    members: &mut LocalMembers,
    id: usize,
    plan: &ClusterPlan,
    mut firewall: Option<Firewall>,
    mut inlet: Inlet,
    outlet: &Outlet,
) -> io::Result<()> {
    answer(outlet, ())?;
    let (queue, requests) = mpsc::channel::<Request>();
    spawn_named("requests", move || {
        while let Ok(Some(request)) = inlet.receive() {
            let _ = queue.send(request);
        }
    })?;
    loop {
        let request = requests.recv_timeout(LOOK);
        members.check()?;
        match request {
            Ok(Request::Start { is_upgraded }) => answer(outlet, members.start(id, is_upgraded, &Network::default())?)?,
            Ok(Request::Stop) => {
                members.stop(id, &Network::default())?;
                answer(outlet, ())?;
            }
            Ok(Request::StopOutcome) => answer(outlet, members.stop_outcome(id))?,
            Ok(Request::SetCuts(peers)) => {
                let [to, from]: [Vec<_>; 2] =
                    peers.map(|peers| peers.iter().flat_map(|peer| plan.addresses[peer.0 as usize].clone()).collect());
                firewall.iter_mut().try_for_each(|firewall| firewall.set(&to, &from))?;
                answer(outlet, ())?;
            }
            Ok(Request::Kill) => {
                members.kill(id);
                answer(outlet, ())?;
            }
            Ok(Request::SetPaused(is_paused)) => {
                members.set_paused(id, is_paused);
                answer(outlet, ())?;
            }
            Ok(Request::SetSyncDelay(extra)) => answer(outlet, members.set_sync_delay(id, extra))?,
            Ok(Request::BlindSpot) => answer(outlet, members.blind_spot(id))?,
            Ok(Request::HasRunningThread) => answer(outlet, members.has_running_thread(id))?,
            Ok(Request::Usage) => answer(outlet, members.usage(id))?,
            Ok(Request::Log) => answer(outlet, members.log(id))?,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}

fn answer(outlet: &Outlet, answer: impl Serialize) -> io::Result<()> {
    outlet.send(&Ok::<_, KeeperFailure>(answer))
}

/// Time between two checks whether the member still runs.
const LOOK: Duration = Duration::from_millis(20);
