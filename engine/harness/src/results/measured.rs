//! Converts measurements into the results that are stored.

use std::time::Duration;

use quorumbench_config::spec::keys::{CLIENT_LOSS, CLIENTS, CONGESTION, GROUPS, IN_FLIGHT_LIMIT, OUTSTANDING, PRELOAD};
use quorumbench_config::spec::{Emulation, FaultKind, Mover, Point, PreloadName, Value, quic_congestion_name};
use quorumbench_machines::host::disk::Disk;
use quorumbench_machines::remote::{HostsReport, UNLISTED};
use quorumbench_node::measure::{Effect, Recording, Staleness};
use quorumbench_node::replica::node::NodeStats;
use serde_json::{Map, Value as Json};

use super::{
    CommandCost, EventLine, FaultLine, Histograms, HostsLine, Leaders, LinkStats, POINT_SCHEMA, Packets, Percentiles,
    PointRecord, Polling, StorageStats, WINDOW_BYTES, encode_histogram,
};
use crate::cluster::{self, Event, FaultReport, LinkLine, Measured, PacketsReport, Usage};

impl PointRecord {
    /// Returns the result of a repetition, without its warnings and the reference measurements.
    pub fn of(name: &str, point: &Point, repetition: usize, seed: u64, measured: &Measured) -> Self {
        let recording = &measured.recording;
        let tally = recording.tally;
        // If all commands were given up, their times only tell how long the run was.
        let times = |all| if tally.is_void() { Percentiles::default() } else { Percentiles::from(all) };
        let event =
            |event: &Event| EventLine { at_ns: event.at_ns, kind: event.kind.name().into(), node: event.node.0 };
        let effects = recording.timeline.as_ref().map_or(&[][..], |timeline| &timeline.effects);
        Self {
            schema: POINT_SCHEMA.into(),
            name: name.into(),
            repetition,
            world: if point.is_virtual() { "virtual" } else { "real" }.into(),
            seed,
            axes: point.axes(),
            chosen: chosen(point, measured),
            offered_per_s: measured.offered_per_s(point),
            completed_per_s: tally.completed as f64 * 1e9 / measured.window_ns as f64,
            commands: tally.intended,
            errors: tally.unanswered,
            failed_attempts: (tally.retried_errors > 0).then_some(tally.unanswered + tally.retried_errors),
            availability: availability(point, measured),
            shed: measured.shed(point),
            late: tally.late,
            resent: tally.resent,
            warmup_ns: measured.warmup_ns,
            window_ns: measured.window_ns,
            response_ns: times(&recording.response),
            service_ns: times(&recording.service),
            send_lag_ns: Percentiles::from(&recording.send_lag),
            staleness_ns: measured.staleness.as_ref().map(|staleness| Percentiles::from(&staleness.times)),
            merged_share: measured.staleness.as_ref().and_then(Staleness::merged_share),
            client_core_wait: measured.client_core_wait(),
            cost: known_cost(point, cost(point, measured)),
            polling: polling(point, measured),
            link: (point.network.emulation != Emulation::None).then(|| link(point, measured)),
            memory: measured.memory,
            interference: measured.interference,
            leaders: Some(leaders(point, measured)),
            events: measured.events.iter().filter(|event| !is_of_further_core(point, event)).map(event).collect(),
            faults: measured
                .faults
                .iter()
                .zip(effects)
                .map(|(fault, effect)| fault_line(point, fault, effect))
                .collect(),
            histograms: Histograms {
                response: encode_histogram(&recording.response),
                service: encode_histogram(&recording.service),
                send_lag: encode_histogram(&recording.send_lag),
            },
            ..Self::default()
        }
    }

    /// Records the congestion control of a point whose config leaves it open.
    pub fn add_chosen_congestion(&mut self, point: &Point) {
        if point.coordinate(&CONGESTION).is_some() && !self.axes.contains_key(CONGESTION.coordinate) {
            let of_quic = || quic_congestion_name(point.transport_options.quic_congestion.name()).to_owned();
            self.chosen
                .insert(CONGESTION.coordinate.into(), self.tcp_congestion.clone().unwrap_or_else(of_quic).into());
        }
    }

    /// Records where the point ran. The places that the program chose then stand in a table whose rows differ in them.
    pub fn add_hosts(&mut self, point: &Point, hosts: &HostsReport) {
        let (replicas, clients) = hosts.places.split_at(point.replica_nodes());
        let client_host = match () {
            () if clients.contains(&UNLISTED) => "here",
            () if clients.iter().any(|host| replicas.contains(host)) => "shared",
            () => "own",
        };
        self.chosen.insert("client_host".into(), client_host.into());
        self.chosen.extend(point.first_leader(0).map(|id| ("leader_host".into(), hosts.names[id].as_str().into())));
        let (replicas, clients) = hosts.names.split_at(point.replica_nodes());
        self.hosts = Some(HostsLine {
            replicas: replicas.to_vec(),
            clients: clients.to_vec(),
            clock_error_ns: hosts.clock_error_ns,
            datagram_bytes: hosts.datagram_bytes,
        });
        self.host_cpus.clone_from(&hosts.cpus);
    }
}

impl StorageStats {
    pub fn of(point: &Point, disk: &Disk, measured: &Measured) -> Self {
        let counters = measured.replicas.counters;
        let per_second = |count: u64| count as f64 * 1e9 / measured.window_ns as f64;
        // Each replica that has a command's group syncs that command.
        let syncs_of_one = counters.file_syncs as f64 / point.holders() as f64;
        Self {
            file_system: disk.file_system.clone(),
            syncs_per_s: per_second(counters.file_syncs),
            commands_per_sync: (syncs_of_one > 0.0).then(|| measured.recording.tally.completed as f64 / syncs_of_one),
            writes_per_s: per_second(counters.file_writes),
            written_bytes_per_s: per_second(counters.file_bytes),
            write_ns: Percentiles::from(&measured.log_writes),
            alone_ns: Percentiles::from(&disk.syncs),
            together_ns: Percentiles::from(&disk.together),
            write_histogram: encode_histogram(&measured.log_writes),
            alone_histogram: encode_histogram(&disk.syncs),
        }
    }
}

/// Returns the share of commands that were answered in time. Blocked users of a closed loop send nothing, so there each command
/// weighs as much as the time that it took, and the time of a client that is down is lost. An error of a system blocks nobody.
fn availability(point: &Point, measured: &Measured) -> Option<f64> {
    let Recording { tally, response, .. } = &measured.recording;
    if measured.server_error().is_some() || !point.load.retries && tally.intended > 0 {
        return Some(1.0 - tally.unanswered as f64 / tally.intended as f64);
    }
    let timeout = point.load.timeout.or(point.sheds().then_some(Duration::MAX)).filter(|_| tally.intended > 0)?;
    let failed = (tally.unanswered + measured.shed(point)) as f64 / tally.intended as f64;
    if point.load.arrival.is_open() || tally.is_void() {
        return Some(1.0 - failed);
    }
    let weight = timeout.as_nanos() as f64 / response.mean().max(1.0);
    let window_ns = measured.window_ns.cast_signed();
    let of_clients =
        measured.faults.iter().filter(|fault| fault.node.is_some_and(|node| node.0 as usize >= point.replica_nodes()));
    let down_ns =
        of_clients.filter_map(|fault| Some(fault.until_ns.unwrap_or(window_ns).min(window_ns) - fault.at_ns?));
    let down = down_ns.sum::<i64>() as f64 / window_ns as f64 / point.load.clients as f64;
    Some((1.0 - failed * weight).max(0.0) * (1.0 - down).clamp(0.0, 1.0))
}

/// Returns the settings that the program or the protocol chose, unless they are axes, and the number of threads that nodes shared.
fn chosen(point: &Point, measured: &Measured) -> Map<String, Json> {
    let preload = if point.preloads() { PreloadName::On } else { PreloadName::Off };
    let is_open = point.coordinate(&PRELOAD) == Some(&Value::Choice(PreloadName::Auto.name()));
    let mut chosen = Map::from_iter(is_open.then(|| (PRELOAD.coordinate.into(), preload.name().into())));
    chosen.extend(point.chosen_routing().map(|routing| ("routing".into(), routing.into())));
    chosen.extend(point.chosen_outstanding().map(|outstanding| (OUTSTANDING.coordinate.into(), outstanding.into())));
    let limits = [(&CLIENTS, point.load.clients), (&IN_FLIGHT_LIMIT, point.load.in_flight_limit)];
    let limits = limits.into_iter().chain(point.pool_key().zip(point.auto_connections()));
    chosen
        .extend(limits.filter(|(key, _)| point.is_auto(key)).map(|(key, value)| (key.coordinate.into(), value.into())));
    if !point.cluster.protocol.info().uses_transports {
        return chosen;
    }
    chosen.insert("window".into(), point.batch.window.into());
    chosen.extend(point.window_bytes().map(|bytes| (WINDOW_BYTES.into(), bytes.into())));
    if point.coordinate(&GROUPS) == Some(&Value::Auto) {
        chosen.insert(GROUPS.coordinate.into(), point.cluster.groups.into());
    }
    chosen.extend(
        (!point.is_virtual()).then(|| ("pin".into(), point.pin_on(measured.cores, point.nodes()).name().into())),
    );
    chosen.extend(point.commit_notice().map(|notice| ("commit_notice".into(), notice.name().into())));
    let axes = point.axes();
    chosen.retain(|name, _| !axes.contains_key(name));
    chosen.extend(measured.shared_threads(point).map(|threads| ("threads".into(), threads.into())));
    chosen
}

/// Returns whether an event only repeats that of its replica's first core.
fn is_of_further_core(point: &Point, event: &Event) -> bool {
    (point.cluster.replicas..point.replica_nodes()).contains(&(event.node.0 as usize))
}

fn leaders(point: &Point, measured: &Measured) -> Leaders {
    let led =
        |at: usize| point.by_replica(measured.groups_led.iter().map(|led| led[at]).enumerate(), u32::saturating_add);
    let regions = point.region_names().into_iter().take(point.cluster.replicas).map(str::to_owned).collect();
    Leaders { start: led(0), end: led(1), regions, uneven: point.is_uneven() }
}

fn fault_line(point: &Point, fault: &FaultReport, effect: &Effect) -> FaultLine {
    let lasted_ns = fault.at_ns.zip(fault.until_ns).map(|(at, until)| until.abs_diff(at));
    FaultLine {
        kind: if point.observes_faults() { cluster::OBSERVED.into() } else { fault.kind.name().to_string() },
        target: fault.node.map(|node| node.0),
        at_ns: fault.at_ns,
        until_ns: fault.until_ns,
        gap_ns: fault.gap_ns,
        leader_ns: fault.leader_ns,
        throughput_back_ns: fault.throughput_back_ns,
        p99_back_ns: fault.p99_back_ns,
        catch_up_ns: fault.catch_up_ns,
        catch_up_bytes: fault.catch_up_bytes,
        lag_slots: fault.lag_slots,
        lag_grows: fault.lag_grows,
        kept_bytes: fault.kept_bytes,
        others_kept_bytes: fault.others_kept_bytes,
        unknown: fault.unknown,
        resent: fault.resent,
        lost: effect.lost,
        dip_percent: fault.dip_percent,
        change_ns: lasted_ns.filter(|_| matches!(fault.kind, FaultKind::Reconfigure { .. })),
        joint: matches!(fault.kind, FaultKind::Reconfigure { joint: true, .. }),
        voters: fault.voters,
        split: fault.split,
        stop: fault.stop,
    }
}

/// Returns the cost of polling before a sleep. Nodes that never sleep have none: all their CPU time counts.
fn polling(point: &Point, measured: &Measured) -> Polling {
    if point.cluster.wait.polls() {
        return Polling::default();
    }
    let (replicas, clients) = (measured.replicas.counters, measured.clients.counters);
    Polling {
        replica_cpu_ns: replicas.polling_cpu_ns,
        client_cpu_ns: clients.polling_cpu_ns,
        client_core_wait_ns: clients.polling_core_wait_ns,
        syscalls: replicas.polling_syscalls + clients.polling_syscalls,
    }
}

fn cost(point: &Point, measured: &Measured) -> CommandCost {
    let completed = measured.recording.tally.completed;
    let per_command = |sum: u64| if completed > 0 { sum as f64 / completed as f64 } else { f64::NAN };
    let both = |of: fn(&Usage) -> u64| per_command(of(&measured.replicas) + of(&measured.clients));
    let polling = polling(point, measured);
    let polling_cpu_ns = polling.replica_cpu_ns + polling.client_cpu_ns;
    let with_polling = |usage: &Usage| usage.cpu_ns + usage.counters.polling_cpu_ns;
    let per_slot = |sum: u64| (measured.slots > 0).then(|| sum as f64 / measured.slots as f64);
    let NodeStats { commands, slots, .. } = measured.busiest;
    CommandCost {
        cpu_ns_per_command: per_command(measured.process_cpu_ns.saturating_sub(polling_cpu_ns)),
        replica_cpu_ns_per_command: per_command(with_polling(&measured.replicas) - polling.replica_cpu_ns),
        client_cpu_ns_per_command: per_command(with_polling(&measured.clients) - polling.client_cpu_ns),
        syscalls_per_command: both(|usage| usage.counters.syscalls),
        copied_bytes_per_command: both(|usage| usage.counters.copied_bytes),
        wire_bytes_per_command: both(|usage| usage.counters.sent_bytes),
        commands_per_slot: if slots > 0 { commands as f64 / slots as f64 } else { f64::NAN },
        messages_per_slot: per_slot(measured.together.messages),
        bytes_per_slot: per_slot(measured.together.message_bytes),
        rounds_per_slot: per_slot(measured.together.rounds),
    }
}

/// Leaves out the costs that a system does not tell.
fn known_cost(point: &Point, mut cost: CommandCost) -> CommandCost {
    if !point.cluster.protocol.info().reports_traffic {
        [cost.syscalls_per_command, cost.copied_bytes_per_command, cost.wire_bytes_per_command] = [f64::NAN; 3];
    }
    if point.started_replicas() == 0 {
        [cost.cpu_ns_per_command, cost.replica_cpu_ns_per_command] = [f64::NAN; 2];
    }
    cost
}

fn link(point: &Point, measured: &Measured) -> LinkStats {
    let packets = |report: &PacketsReport| {
        let (all, effort) = (report.together(), report.effort);
        Packets {
            mover: point.network.mover.name().into(),
            loss_asked: loss_asked(point, report),
            loss: all.lost as f64 / all.packets.max(1) as f64,
            all,
            overrun: effort.map(|effort| effort.overrun),
            mover_busy: effort.map(|effort| effort.busy(measured.window_ns)),
            links: report.links.clone(),
        }
    };
    // The kernel does not tell how late it sends packets.
    let lateness = (point.network.mover != Mover::Netem).then_some(&measured.lateness);
    LinkStats {
        shortest_ns: point.shortest_way().as_nanos() as u64,
        late_ns: lateness.map(Percentiles::from),
        late_histogram: lateness.map(encode_histogram),
        packets: measured.packets.as_ref().map(packets),
    }
}

fn loss_asked(point: &Point, report: &PacketsReport) -> f64 {
    if point.network.links.is_empty() && !point.axes().contains_key(CLIENT_LOSS.coordinate) {
        return point.network.usual.loss;
    }
    let asked = |line: &LinkLine| point.way(line.from as usize, line.to as usize).loss * line.counts.packets as f64;
    report.links.iter().map(asked).sum::<f64>() / report.together().packets.max(1) as f64
}
