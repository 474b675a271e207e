//! The conductor's handle on the clients of a system that run on hosts, with a [process](super::client_host) on each.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use quorumbench_config::threading::spawn_named;
use quorumbench_harness::cluster::nodes::setup::NodeSetup;
use quorumbench_harness::cluster::reports::system::TrialFindings;
use quorumbench_machines::process::channel::{Inlet, Outlet};
use quorumbench_machines::remote::RemoteChild;

use super::client_host::{Assignment, FromClients, HostReport, SUBCOMMAND, ToClients};
use super::members::StartedMembers;
use super::service::Service;

/// Empty if the clients are threads of the conductor. Dropping it ends them.
#[derive(Default)]
pub(super) struct HostedClients(Vec<ClientHost>);

struct ClientHost {
    process: RemoteChild,
    outlet: Outlet,
    has_started: Arc<AtomicBool>,
    /// Returns `None` if the process has ended without its report. The service then has the reason.
    reader: JoinHandle<Option<HostReport>>,
}

impl HostedClients {
    /// Starts the clients that have hosts. `setups` are those of all nodes.
    pub(super) fn start(
        &mut self,
        service: &Arc<Service>,
        members: &StartedMembers,
        setups: &[NodeSetup],
        run: u64,
        trial: TrialFindings,
    ) -> io::Result<()> {
        let Some(hosts) = &members.hosts else { return Ok(()) };
        for clients in hosts.clients_by_host(&service.point) {
            let (process, stream) = hosts.start(SUBCOMMAND, clients[0])?;
            let (outlet, inlet) = (Outlet::new(stream.try_clone()?), Inlet::new(stream));
            let assignment = Assignment {
                point: service.point.clone(),
                setups: clients.iter().map(|&node| setups[node]).collect(),
                plan: members.plan.clone(),
                names: members.names(),
                run,
                epoch_ns: hosts.epoch_ns(clients[0], service.control.clock()),
                trial,
                has_auto_pool: service.has_auto_pool,
                first_versions: service.first_versions.lock().iter().map(|(&key, &version)| (key, version)).collect(),
            };
            // The reader learns why a process did not start.
            let _ = outlet.send(&service.point.cluster.protocol.description_file());
            let _ = outlet.send_in_pieces(&assignment);
            let (host, has_started) = (hosts.name(clients[0]).to_owned(), Arc::<AtomicBool>::default());
            let (service, started) = (service.clone(), has_started.clone());
            let reader = spawn_named(format!("clients on {host}"), move || read(inlet, &service, &host, &started))?;
            self.0.push(ClientHost { process, outlet, has_started, reader });
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn have_started(&self) -> bool {
        self.0.iter().all(|host| host.has_started.load(Ordering::Relaxed))
    }

    /// Returns whether a process has ended, whose clients the run cannot do without.
    pub(super) fn has_lost_host(&self) -> bool {
        self.0.iter().any(|host| host.reader.is_finished())
    }

    pub(super) fn tell(&self, message: &ToClients) {
        self.0.iter().for_each(|host| drop(host.outlet.send(message)));
    }

    /// Stops the clients, and returns the report of each host; `None` if one has failed.
    pub(super) fn end(&mut self) -> Option<Vec<HostReport>> {
        self.tell(&ToClients::Stop);
        let reports: Vec<_> = self.0.drain(..).map(ClientHost::join).collect();
        reports.into_iter().collect()
    }
}

impl ClientHost {
    fn join(mut self) -> Option<HostReport> {
        let report = self.reader.join().ok().flatten();
        self.outlet.end();
        let _ = self.process.wait();
        report
    }
}

impl Drop for HostedClients {
    fn drop(&mut self) {
        self.0.iter().for_each(|host| host.process.signal(rustix::process::Signal::KILL));
        self.0.drain(..).for_each(|host| drop(host.join()));
    }
}

/// Passes a host's messages on to the conductor, until its report.
fn read(mut inlet: Inlet, service: &Service, host: &str, has_started: &AtomicBool) -> Option<HostReport> {
    let (control, slot) = (&service.control, service.control.slot());
    let fail = |why: &str| service.fail(&io::Error::other(format!("{host}: {why}")));
    while let Ok(Some(message)) = inlet.receive() {
        match message {
            FromClients::Started => has_started.store(true, Ordering::Relaxed),
            FromClients::Notice(notice) => control.hear(notice),
            FromClients::Past(past) => control.add_past(*past),
            FromClients::Seen(seen) => slot.iter().for_each(|slot| slot.write(&seen)),
            FromClients::Hurry => service.hurry(),
            FromClients::Failed(why) => fail(&why),
            FromClients::Ended => match inlet.receive_in_pieces() {
                Ok(Some(report)) => return Some(report),
                Ok(None) | Err(_) => break,
            },
        }
    }
    fail("the process of its clients has ended");
    None
}
