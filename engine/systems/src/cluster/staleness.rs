//! Measures the time from the acknowledgement of a write until a replica returns it, if the load reads from replicas.
//!
//! A thread for each member reads the key of its oldest sample until the value appears, and adds no write. The result lies between the
//! last read that missed the value and the first that found it, and is 0 if none missed it.

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hdrhistogram::Histogram;
use quorumbench_config::spec::ReadsMode;
use quorumbench_config::threading::spawn_named;
use quorumbench_machines::packets::Network;
use quorumbench_node::measure::{Staleness, histogram};
use quorumbench_protocols::{Nanos, NodeId};

use super::service::Service;
use super::write_samples::WriteSamples;
use crate::adapter::connection::MemberConnection;
use crate::adapter::{SystemReply, SystemRequest};

#[derive(Default)]
pub(super) struct StalenessReaders(Vec<JoinHandle<Histogram<u64>>>);

impl StalenessReaders {
    /// Starts the readers, in the network of the first client. Drivers and routers do not let a client choose the member.
    pub(super) fn start(&mut self, service: &Arc<Service>, network: &Network) -> io::Result<()> {
        let members = service.addresses.len();
        if !service.reads_at_followers() || service.point.has_driver() || service.board.lock().is_routed {
            return Ok(());
        }
        service.samples.get_or_init(|| WriteSamples::new(members));
        for member in 0..members {
            let service = service.clone();
            let start = || spawn_named(format!("staleness {member}"), move || follow(&service, member));
            self.0.push(network.at(NodeId(members as u32), start)??);
        }
        Ok(())
    }

    /// Waits for the readers, once the load has stopped. Returns `None` without any sample.
    pub(super) fn end(&mut self) -> Option<Staleness> {
        let times = self.0.drain(..).filter_map(|reader| reader.join().ok()).sum::<Histogram<u64>>();
        (!times.is_empty()).then_some(Staleness { times, expected: 0 })
    }
}

/// Times the samples of a member.
fn follow(service: &Service, member: usize) -> Histogram<u64> {
    let (mut times, clock) = (histogram(), service.control.clock());
    let Some(samples) = service.samples.get() else { return times };
    let (mut connection, mut missed_at, mut stopped_at) = (None, Nanos::ZERO, None);
    let mut is_over =
        || service.control.stopped() && stopped_at.get_or_insert_with(Instant::now).elapsed() > MAX_DRAIN_TIME;
    while !is_over() {
        let Some((key, acknowledged_at)) = samples.oldest(member) else {
            if service.control.stopped() {
                break;
            }
            continue;
        };
        let sent_at = clock.now();
        let Ok(value) = read(service, member, key, &mut connection, &mut is_over) else {
            // A replica that serves no reads serves no stale ones.
            if !is_over() {
                samples.take_all(member);
            }
            continue;
        };
        if samples.take_if_seen(member, value.as_deref()) {
            let seen_at = if missed_at > acknowledged_at { missed_at.0.midpoint(sent_at.0) } else { 0 };
            times.saturating_record(seen_at.saturating_sub(acknowledged_at.0));
        } else {
            missed_at = sent_at;
            let age = Duration::from_nanos(sent_at.saturating_since(acknowledged_at));
            thread::sleep((age / AGE_PER_PAUSE).clamp(MIN_PAUSE, MAX_PAUSE));
        }
    }
    // A write that has not arrived counts with its time so far.
    samples.take_all(member).into_iter().for_each(|at| times.saturating_record(missed_at.saturating_since(at)));
    times
}

/// Reads a key as the load does.
fn read(
    service: &Service,
    member: usize,
    key: u64,
    kept: &mut Option<MemberConnection>,
    gives_up: &mut dyn FnMut() -> bool,
) -> io::Result<Option<Bytes>> {
    let path = service.layout.path(key);
    let is_stale = service.point.reads.mode == ReadsMode::Stale;
    let request = if is_stale { SystemRequest::StaleGet(&path) } else { SystemRequest::Get(&path) };
    let mut connection = kept.take().map_or_else(|| service.connect(member), Ok)?;
    let SystemReply::Value(value) = connection.ask(&[request], gives_up)?.remove(0).split().0 else {
        return Err(io::Error::other("it has returned no value"));
    };
    *kept = Some(connection);
    Ok(value)
}

/// The pause between two reads grows with the age of their write, whose staleness is then known to 5 %.
const AGE_PER_PAUSE: u32 = 10;
const MIN_PAUSE: Duration = Duration::from_micros(500);
const MAX_PAUSE: Duration = Duration::from_millis(100);
/// The longest wait after the load for the last samples.
const MAX_DRAIN_TIME: Duration = Duration::from_secs(5);
