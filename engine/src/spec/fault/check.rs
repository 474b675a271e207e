//! Checks of faults: on their own, within the measured window, and at each point.

use std::time::Duration;

use super::{
    AT, EVERY, EXTRA, FACTOR, FOR, Fault, FaultName, JOINT, KIND, LEADER, REPLICAS, Setting, TARGET, TIMES, Target,
    Wrong, members, shards,
};
use crate::spec::error::{Complaint, SpecError};
use crate::spec::key::{Draft, Key};
use crate::spec::keys::{self, CRASHES, DURABILITY, DURATION, PLACEMENT, PROTOCOL, SLOW_NODES, SYNC};
use crate::spec::names::{Durability, Placement, ProtocolName};
use crate::spec::point::{Point, Run};
use crate::spec::tables::Given;
use crate::spec::units::duration_text;

/// Validates the faults of a config against all of its points, and gives each point the spare replicas that they add.
pub(in crate::spec) fn check(given: &[Given<'_>], drafts: &mut [Draft]) -> Result<Vec<Setting>, SpecError> {
    let run = drafts[0].run;
    let settings: Vec<Setting> = given.iter().map(|fault| Setting(fault.row.clone())).collect();
    let all: Vec<Fault> = settings.iter().flat_map(Setting::faults).collect();
    let spares = members::spares(&all);
    for (fault, setting) in given.iter().zip(&settings) {
        let mut points = drafts.iter().map(|draft| &draft.point);
        let wrong = by_itself(setting).or_else(|| in_window(setting, run)).or_else(|| {
            points
                .find_map(|point| at_point(setting, point, spares).or_else(|| members::at_point(setting, &all, point)))
        });
        if let Some((key, complaint)) = wrong {
            return Err(fault.error(key, complaint));
        }
    }
    for draft in drafts {
        draft.point.cluster.spares = spares;
        draft.point.cluster.replicas += spares;
    }
    Ok(settings)
}

fn by_itself(setting: &Setting) -> Option<Wrong> {
    let (kind, has) = (setting.name(), |key: &Key| setting.value(key).is_some());
    let with = |key: &'static Key, why: &str| Complaint::new(format!("{key} with {KIND} \"{kind}\", which {why}"));
    let without = |key: &'static Key| {
        let complaint = Complaint::new(format!("{KIND} \"{kind}\" without {key}: {}", key.doc));
        let example = key.default_value().expect("it is in range").to_toml();
        complaint.help(format!("for example `{} = {example}`", key.name))
    };
    let reconfigures = matches!(kind, FaultName::Add | FaultName::Remove | FaultName::Replace);
    let at_once = reconfigures || matches!(kind, FaultName::Restart | FaultName::Transfer);
    let adds = matches!(kind, FaultName::SlowDisk | FaultName::SlowLink);
    let divides = kind == FaultName::Slow;
    let (every, _) = setting.repeats();
    let lasts = setting.first().lasts.unwrap_or_default();
    match () {
        () if reconfigures && has(&FOR) => Some((&FOR, with(&FOR, "is never undone").help("leave it out"))),
        () if !reconfigures && has(&JOINT) => {
            Some((&JOINT, with(&JOINT, "changes no member").help("it belongs to \"add\", \"remove\" and \"replace\"")))
        }
        () if !reconfigures && kind != FaultName::Split && has(&REPLICAS) => {
            Some((&REPLICAS, with(&REPLICAS, "hits one replica").help("write a fault for each")))
        }
        () if kind == FaultName::Add && setting.first().target != Target::Leader => {
            Some((&TARGET, with(&TARGET, "takes the next free ids").help("leave it out")))
        }
        () if at_once && has(&FOR) => {
            let help = if kind == FaultName::Restart { "leave it out, or use kind = \"kill\"" } else { "leave it out" };
            Some((&FOR, with(&FOR, "is over at once").help(help)))
        }
        () if kind == FaultName::Pause && !has(&FOR) => Some((&KIND, without(&FOR))),
        () if adds && !has(&EXTRA) => Some((&KIND, without(&EXTRA))),
        () if !adds && has(&EXTRA) => {
            let complaint = with(&EXTRA, "has no such amount");
            Some((&EXTRA, complaint.help("it belongs to \"slow-disk\" and \"slow-link\"")))
        }
        () if divides && !has(&FACTOR) => Some((&KIND, without(&FACTOR))),
        () if !divides && has(&FACTOR) => {
            Some((&FACTOR, with(&FACTOR, "has no such number").help("it belongs to \"slow\"")))
        }
        () if has(&TIMES) != has(&EVERY) => {
            let (there, absent) = if has(&TIMES) { (&TIMES, &EVERY) } else { (&EVERY, &TIMES) };
            let complaint = Complaint::new(format!("{there} without {absent}: {}", absent.doc));
            Some((there, complaint.help("set both, or neither")))
        }
        () if has(&EVERY) && !at_once && !has(&FOR) => {
            let complaint = Complaint::new(format!("{EVERY} without {FOR}: what is never undone happens once"));
            Some((&EVERY, complaint.help(format!("set {FOR} to less than {EVERY}"))))
        }
        () if has(&EVERY) && every <= lasts => {
            let [every, lasts] = [every, lasts].map(duration_text);
            let complaint = Complaint::new(format!("{EVERY} {every} is not above {FOR} {lasts}"));
            Some((&EVERY, complaint.help("a fault must be over before it comes again")))
        }
        () if kind == FaultName::Transfer && setting.first().target != Target::Leader => {
            let complaint = Complaint::new(format!("{KIND} \"{kind}\" of another than the leader"));
            Some((
                &TARGET,
                complaint.help(format!("only a leader has something to hand over: set {TARGET} to \"{LEADER}\"")),
            ))
        }
        () => None,
    }
}

/// Longest measurement with faults. Their effects are recorded at a fine resolution, which would take too much memory beyond
/// this.
const LONGEST: Duration = Duration::from_secs(600);

fn in_window(setting: &Setting, run: Run) -> Option<Wrong> {
    let fault = setting.first();
    let (every, times) = setting.repeats();
    let (duration, text) = (run.duration, duration_text(run.duration));
    if duration > LONGEST {
        let complaint = Complaint::new(format!("a fault in a window of {DURATION} {text}"));
        return Some((&AT, complaint.help(format!("with faults it is at most {}", duration_text(LONGEST)))));
    }
    let last = fault.at + every * (times - 1);
    if last >= duration {
        let key = if fault.at >= duration { &AT } else { &TIMES };
        let complaint = Complaint::new(format!("a fault at {}, past the window's end", duration_text(last)));
        return Some((key, complaint.help(format!("{DURATION} is {text}"))));
    }
    let end = last + fault.lasts.unwrap_or_default();
    (end > duration).then(|| {
        let complaint = Complaint::new(format!("a fault until {}, past the window's end", duration_text(end)));
        (&FOR, complaint.help(format!("{DURATION} is {text}; leave {FOR} out for what is not undone")))
    })
}

fn at_point(setting: &Setting, point: &Point, spares: usize) -> Option<Wrong> {
    let (kind, target, cluster) = (setting.name(), setting.first().target, &point.cluster);
    let (protocol, replicas) = (cluster.protocol, cluster.replicas);
    let of_protocol = |key: &Key, value: &str| format!("{key} \"{value}\" with {PROTOCOL} \"{protocol}\"");
    let loses = matches!(
        kind,
        FaultName::Kill | FaultName::Restart | FaultName::Partition | FaultName::Split | FaultName::Transfer
    );
    let named = match target {
        Target::Leader => Some(super::LEADER),
        Target::Follower => Some(super::FOLLOWER),
        Target::Any | Target::Id(_) => None,
        Target::Client => return shards::of_client(setting, point),
    };
    let followers = replicas - cluster.observers.min(replicas - 1) - 1;
    match (target, named) {
        _ if !protocol.orders() => {
            let help = match protocol {
                ProtocolName::Swim => format!("its faults are {CRASHES} and {SLOW_NODES}"),
                ProtocolName::Gossip => "nodes that gossip are no replicas that could fail".into(),
                _ => "what may go wrong there is in the section [replication]".into(),
            };
            Some((&KIND, Complaint::new(format!("a fault with {PROTOCOL} \"{protocol}\"")).help(help)))
        }
        (Target::Id(id), _) if id as usize >= replicas + spares => {
            let complaint = Complaint::new(format!("{TARGET} {id} with {} {replicas}", &keys::REPLICAS));
            Some((&TARGET, complaint.help(format!("ids are from 0 to {}", replicas + spares - 1))))
        }
        (Target::Id(id), _)
            if setting.first().kind.needs_voter() && (point.voters()..replicas).contains(&(id as usize)) =>
        {
            let complaint = Complaint::new(format!("{TARGET} {id} of \"{kind}\" is an observer"));
            Some((&TARGET, complaint.help(format!("voters are from 0 to {}", point.voters() - 1))))
        }
        (_, Some(name)) if protocol.is_leaderless() => {
            let complaint = Complaint::new(format!("{}, which has no leader", of_protocol(&TARGET, name)));
            Some((&TARGET, complaint.help(format!("set {TARGET} to \"any\" or a replica's id"))))
        }
        _ if protocol.is_floor() && loses => {
            let complaint =
                Complaint::new(format!("{}, a floor, which survives no fault", of_protocol(&KIND, kind.name())));
            Some((&KIND, complaint.help("leave the floors out, or use a kind that loses nothing")))
        }
        _ if kind == FaultName::Transfer && !protocol.hands_over() => {
            let what = of_protocol(&KIND, kind.name());
            let complaint = Complaint::new(format!("{what}, whose leader goes only when it fails"));
            let able: Vec<_> =
                ProtocolName::ALL.iter().filter(|each| each.hands_over()).map(ToString::to_string).collect();
            Some((&KIND, complaint.help(format!("leave it out, or use {}", able.join(" or ")))))
        }
        (Target::Follower, _) if followers == 0 => {
            let complaint = Complaint::new(format!("{TARGET} \"{}\" of a cluster without one", super::FOLLOWER));
            Some((&TARGET, complaint.help(format!("set {} to at least 2 voters", &keys::REPLICAS))))
        }
        _ if kind == FaultName::Transfer && followers == 0 => {
            let complaint = Complaint::new(format!("{KIND} \"{kind}\" in a cluster of one"));
            Some((&KIND, complaint.help(format!("set {} to at least 2 voters", &keys::REPLICAS))))
        }
        _ if setting.first().returns() && !point.remembers() && protocol.merges() => {
            let what = of_protocol(&KIND, kind.name());
            let complaint = Complaint::new(format!("{what}, which keeps no log: a process would come back blank"));
            Some((&KIND, complaint.help(format!("use threads, or \"kill\" without {FOR}"))))
        }
        _ if setting.first().returns() && !point.remembers() => {
            let what = if kind == FaultName::Kill { format!("\"{kind}\" with {FOR}") } else { format!("\"{kind}\"") };
            let with = format!("{KIND} {what} and {PLACEMENT} \"{}\"", Placement::Processes);
            let complaint = Complaint::new(format!("{with}: it comes back blank without a log, and could vote twice"));
            Some((&KIND, complaint.help(format!("set {DURABILITY} to \"{}\"", Durability::Fsync))))
        }
        _ if kind == FaultName::SlowDisk && !has_disk(point) => {
            let complaint = Complaint::new(format!("{KIND} \"{kind}\" of a replica without a disk"));
            let help = if point.is_virtual() {
                format!("set {SYNC} above 0us")
            } else {
                format!("set {DURABILITY} to \"{}\"", Durability::Fsync)
            };
            Some((&KIND, complaint.help(help)))
        }
        _ => shards::of_replica(setting, point),
    }
}

/// Returns whether replicas write to a disk that a fault can slow down.
fn has_disk(point: &Point) -> bool {
    let takes_time = !point.cost.sync.is_zero() || point.cost.disk_bandwidth.is_some();
    if point.is_virtual() { takes_time } else { point.storage.durability != Durability::None }
}
