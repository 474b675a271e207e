//! Checks of faults: on their own, within the measured window, and at each point.

use std::time::Duration;

use quorumbench_node::settings::units::duration_text;

use super::axes::{Scenario, scenarios};
use super::setting::{
    AT, BETWEEN, CASE, EVERY, EXTRA, FACTOR, FOR, FROM, GRACE, JOINT, KIND, LEADER, LOSS, ONE_WAY, ORDER, RAMP,
    REPLICAS, ROLLBACK, Setting, TARGET, TIMES, TO, Wrong,
};
use super::{members, network, nodes, shards, systems};
use crate::fault_kinds::{Fault, FaultEffect, FaultKey, FaultName, Target};
use crate::spec::derived::estimate::Trials;
use crate::spec::keys::key::{Draft, Key, MAX_POINTS};
use crate::spec::keys::{self, DURABILITY, DURATION, PLACEMENT, PROTOCOL, SYNC};
use crate::spec::parsing::error::{Complaint, Mistakes, SpecError};
use crate::spec::parsing::tables::Given;
use crate::spec::settings::names::{Durability, Placement};
use crate::spec::settings::point::{Point, Run};
use crate::spec::settings::protocol::ProtocolName;
use crate::text::joined;

/// Returns each draft once for each scenario, with its faults and the spare replicas that they add. A case is left out where
/// it does not fit, as long as it fits somewhere.
pub(in crate::spec) fn lay(given: &[Given<'_>], drafts: Vec<Draft>) -> Result<Vec<Draft>, SpecError> {
    let Some(first) = given.first() else { return Ok(drafts) };
    let rows: Vec<_> = given.iter().map(|fault| &fault.row).collect();
    let scenarios = scenarios(&rows, MAX_POINTS / drafts.len()).ok_or_else(|| {
        let complaint = Complaint::new(format!("more than {MAX_POINTS} points with the lists and cases of the faults"));
        first.error(&KIND, complaint.help("shorten the lists, or make them several configs"))
    })?;
    let mut laid = Vec::new();
    let mut unfit = vec![Vec::new(); scenarios.len()];
    for draft in &drafts {
        for (scenario, unfit) in scenarios.iter().zip(&mut unfit) {
            match with_faults(draft, scenario) {
                Ok(draft) => laid.push(draft),
                Err(wrongs) => unfit.push(wrongs),
            }
        }
    }
    for unfit in unfit {
        let fits_nowhere = unfit.len() == drafts.len();
        let is_error = |(index, _): &(usize, Wrong)| fits_nowhere || rows[*index].value(&CASE).is_none();
        let wrongs = unfit.into_iter().find(|wrongs| is_error(&wrongs[0])).into_iter().flatten();
        Mistakes::all(wrongs.filter(is_error).map(|(index, (key, complaint))| given[index].error(key, complaint)))?;
    }
    Ok(laid)
}

/// Validates the faults of a scenario at one point. Each error has the index of its fault.
fn with_faults(draft: &Draft, scenario: &Scenario) -> Result<Draft, Vec<(usize, Wrong)>> {
    let settings = scenario.rows.iter().map(|(index, row)| (*index, Setting { row, point: &draft.point }));
    let all: Vec<Fault> = settings.clone().flat_map(|(_, setting)| setting.faults()).collect();
    let spares = members::spares(&all);
    let mut wrongs = Vec::new();
    for (index, setting) in settings {
        let wrong = misplaced(&setting)
            .or_else(|| by_itself(&setting))
            .or_else(|| network::by_itself(&setting))
            .or_else(|| in_window(&setting, draft.run))
            .or_else(|| at_point(&setting, &draft.point, spares))
            // This check looks at all faults, and needs those before to be right.
            .or_else(|| wrongs.is_empty().then(|| members::at_point(&setting, &all, &draft.point))?);
        wrongs.extend(wrong.map(|wrong| (index, wrong)));
    }
    if !wrongs.is_empty() {
        return Err(wrongs);
    }
    let mut draft = draft.clone();
    draft.point.cluster.spares = spares;
    draft.point.cluster.replicas += spares;
    draft.point.coordinates.extend_from_slice(&scenario.coordinates);
    draft.point.faults = all;
    Ok(draft)
}

/// Keys that only some kinds take, each with what other kinds lack.
static OWN_KEYS: [(&Key, FaultKey, &str); 12] = [
    (&GRACE, FaultKey::Grace, "stops no replica gracefully"),
    (&ORDER, FaultKey::Steps, "has no steps"),
    (&BETWEEN, FaultKey::Steps, "has no steps"),
    (&ROLLBACK, FaultKey::Steps, "has no steps"),
    (&JOINT, FaultKey::Joint, "changes no member"),
    (&EXTRA, FaultKey::Extra, "has no such amount"),
    (&FACTOR, FaultKey::Factor, "has no such number"),
    (&RAMP, FaultKey::Ramp, "begins at once"),
    (&LOSS, FaultKey::Share, "has no such share"),
    (&FROM, FaultKey::Ends, "has no two ends"),
    (&TO, FaultKey::Ends, "has no two ends"),
    (&ONE_WAY, FaultKey::Ends, "has no two ends"),
];

/// Finds a key that the fault's kind does not take, or needs.
fn misplaced(setting: &Setting<'_>) -> Option<Wrong> {
    let kind = setting.name();
    OWN_KEYS.iter().find_map(|&(key, own, why)| match setting.value(key) {
        None if kind.info().required_keys.contains(&own) => Some((&KIND, without(kind, key))),
        Some(_) if !kind.info().has_key(own) => {
            let kinds = FaultName::ALL.iter().filter(|kind| kind.info().has_key(own));
            let kinds: Vec<_> = kinds.map(|kind| format!("\"{kind}\"")).collect();
            Some((key, with(kind, key, why).help(format!("it belongs to {}", joined(&kinds, "and")))))
        }
        _ => None,
    })
}

fn with(kind: FaultName, key: &Key, why: &str) -> Complaint {
    Complaint::new(format!("{key} with {KIND} \"{kind}\", which {why}"))
}

fn without(kind: FaultName, key: &Key) -> Complaint {
    let complaint = Complaint::new(format!("{KIND} \"{kind}\" without {key}: {}", key.doc));
    let example = key.default_value().expect("it is in range").to_toml();
    complaint.help(format!("for example `{} = {example}`", key.name))
}

fn by_itself(setting: &Setting<'_>) -> Option<Wrong> {
    let (kind, has) = (setting.name(), |key: &Key| setting.value(key).is_some());
    let with = |key: &Key, why: &str| with(kind, key, why);
    let info = kind.info();
    let reconfigures = info.effect == FaultEffect::Membership;
    let at_once = reconfigures || info.is_instant();
    let (every, _) = setting.repeats();
    let lasts = setting.first().lasts.unwrap_or_default();
    match () {
        () if reconfigures && has(&FOR) => Some((&FOR, with(&FOR, "is never undone").help("leave it out"))),
        () if info.has_key(FaultKey::Steps) && [&TARGET, &EVERY, &TIMES].into_iter().any(has) => {
            let key = [&TARGET, &EVERY, &TIMES].into_iter().find(|key| has(key))?;
            Some((key, with(key, "restarts each replica once").help("leave it out")))
        }
        () if !info.takes_target() && has(&TARGET) => {
            let help =
                if info.has_key(FaultKey::Ends) { format!("use {FROM} and {TO}") } else { "leave it out".into() };
            Some((&TARGET, with(&TARGET, "hits no replica").help(help)))
        }
        () if !info.has_key(FaultKey::Replicas) && has(&REPLICAS) => {
            Some((&REPLICAS, with(&REPLICAS, "counts none").help(format!("name several in {TARGET}, such as [0, 2]"))))
        }
        () if has(&REPLICAS) && setting.targeted_voters().is_some() => {
            Some((&REPLICAS, with(&REPLICAS, &format!("has them in its {TARGET}")).help("leave it out")))
        }
        () if kind == FaultName::Add && setting.first().target != Target::Leader => {
            Some((&TARGET, with(&TARGET, "takes the next free ids").help("leave it out")))
        }
        () if at_once && has(&FOR) => {
            let help = if kind == FaultName::Restart { "leave it out, or use kind = \"kill\"" } else { "leave it out" };
            Some((&FOR, with(&FOR, "is over at once").help(help)))
        }
        () if kind == FaultName::Pause && !has(&FOR) => Some((&KIND, without(kind, &FOR))),
        () if has(&TIMES) != has(&EVERY) => {
            let (there, absent) = if has(&TIMES) { (&TIMES, &EVERY) } else { (&EVERY, &TIMES) };
            let complaint = Complaint::new(format!("{there} without {absent}: {}", absent.doc));
            Some((there, complaint.help("set both, or neither")))
        }
        () if has(&EVERY) && !at_once && !has(&FOR) => {
            let complaint = Complaint::new(format!("{EVERY} without {FOR}: a fault without an end cannot repeat"));
            Some((&EVERY, complaint.help(format!("set {FOR} to less than {EVERY}"))))
        }
        () if has(&EVERY) && setting.first().lasts_until_served => {
            let complaint = Complaint::new(format!("{EVERY} with {FOR} \"auto\", which may last longer"));
            Some((&EVERY, complaint.help(format!("set {FOR} to less than {EVERY}"))))
        }
        () if has(&EVERY) && every <= lasts => {
            let [every, lasts] = [every, lasts].map(duration_text);
            let complaint = Complaint::new(format!("{EVERY} {every} is not above {FOR} {lasts}"));
            Some((&EVERY, complaint.help("a fault must be over before it comes again")))
        }
        () if kind == FaultName::Transfer && setting.first().target != Target::Leader => {
            let complaint = Complaint::new(format!("{KIND} \"{kind}\" of a replica other than the leader"));
            Some((
                &TARGET,
                complaint.help(format!("only a leader can transfer leadership: set {TARGET} to \"{LEADER}\"")),
            ))
        }
        () => None,
    }
}

/// Longest measurement with faults. Their effects are recorded at a fine resolution, which would take too much memory beyond
/// this.
const LONGEST: Duration = Duration::from_secs(3600);

fn in_window(setting: &Setting<'_>, run: Run) -> Option<Wrong> {
    let fault = setting.first();
    let (every, times) = setting.repeats();
    let duration = if setting.point.is_auto(&DURATION) { LONGEST } else { run.duration };
    let text = duration_text(duration);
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
        (&FOR, complaint.help(format!("{DURATION} is {text}; leave {FOR} out for a fault without an end")))
    })
}

fn at_point(setting: &Setting<'_>, point: &Point, spares: usize) -> Option<Wrong> {
    let (kind, target, cluster) = (setting.name(), setting.first().target, &point.cluster);
    let (protocol, replicas) = (cluster.protocol, point.cluster.replicas);
    let of_protocol = |key: &Key, value: &str| format!("{key} \"{value}\" with {PROTOCOL} \"{protocol}\"");
    if let Some(wrong) = systems::at_point(setting) {
        return Some(wrong);
    }
    if target == Target::Client {
        return shards::of_client(setting, point);
    }
    if let Some(trials) = Trials::of(protocol) {
        return Some((&KIND, Complaint::new(format!("a fault with {PROTOCOL} \"{protocol}\"")).help(trials.faults)));
    }
    if let Some(wrong) = nodes::missing(setting, spares) {
        return Some(wrong);
    }
    match target {
        Target::Id(id) if kind.info().needs_voter() && (point.voters()..replicas).contains(&(id as usize)) => {
            let complaint = Complaint::new(format!("{TARGET} {id} of \"{kind}\" is a learner"));
            Some((&TARGET, complaint.help(format!("voters are from 0 to {}", point.voters() - 1))))
        }
        _ if kind.info().needs_voter() && setting.targeted_voters() == Some(0) => {
            let complaint = Complaint::new(format!("{TARGET} of \"{kind}\" has only learners"));
            Some((&TARGET, complaint.help(format!("voters are from 0 to {}", point.voters() - 1))))
        }
        _ if setting.first().kind.is_rolling() && spares > 0 => {
            let complaint = Complaint::new(format!("{KIND} \"{kind}\" beside a fault that adds replicas"));
            Some((&KIND, complaint.help("give each a `case` of its own")))
        }
        _ if protocol.is_baseline() && kind.info().needs_tolerance() => {
            let complaint =
                Complaint::new(format!("{}, a baseline, which tolerates no fault", of_protocol(&KIND, kind.name())));
            Some((&KIND, complaint.help("leave the baselines out, or use a kind that loses nothing")))
        }
        _ if kind == FaultName::Transfer && !protocol.hands_over() => {
            let what = of_protocol(&KIND, kind.name());
            let complaint = Complaint::new(format!("{what}, which cannot transfer leadership"));
            let able: Vec<_> = ProtocolName::all()
                .iter()
                .filter(|each| each.hands_over() && !each.is_guest())
                .map(ToString::to_string)
                .collect();
            Some((&KIND, complaint.help(format!("leave it out, or use {}", able.join(" or ")))))
        }
        _ if kind == FaultName::Transfer && point.voters() == 1 => {
            let complaint = Complaint::new(format!("{KIND} \"{kind}\" in a cluster of one"));
            Some((&KIND, complaint.help(format!("set {} to at least 2 voters", &keys::REPLICAS))))
        }
        _ if setting.first().returns() && !point.remembers() && protocol.lives_in_memory() => {
            let what = of_protocol(&KIND, kind.name());
            let complaint = Complaint::new(format!("{what}, which keeps no log: a process would come back blank"));
            Some((&KIND, complaint.help(format!("use threads, or \"kill\" without {FOR}"))))
        }
        _ if setting.first().returns() && !point.remembers() => {
            let what =
                if setting.value(&FOR).is_none() { format!("\"{kind}\"") } else { format!("\"{kind}\" with {FOR}") };
            let with = format!("{KIND} {what} and {PLACEMENT} \"{}\"", Placement::Processes);
            let complaint = Complaint::new(format!("{with}: it comes back blank without a log, and could vote twice"));
            let help = if point.described().is_some_and(|facts| facts.durability.is_some()) {
                format!("its description has the `durability` \"none\"; use \"pause\", or \"kill\" without {FOR}")
            } else {
                format!("set {DURABILITY} to \"{}\"", Durability::Fsync)
            };
            Some((&KIND, complaint.help(help)))
        }
        _ if kind.info().needs_disk && !has_disk(point) => {
            let complaint = Complaint::new(format!("{KIND} \"{kind}\" of a replica without a disk"));
            let help = if point.is_virtual() {
                format!("set {SYNC} above 0us")
            } else {
                format!("set {DURABILITY} to \"{}\"", Durability::Fsync)
            };
            Some((&KIND, complaint.help(help)))
        }
        _ => network::at_point(setting).or_else(|| shards::of_replica(setting, point)),
    }
}

/// Returns whether replicas write to a disk that a fault can slow down.
fn has_disk(point: &Point) -> bool {
    let takes_time = !point.cost.sync.is_zero() || point.cost.disk_bandwidth.is_some();
    if point.is_virtual() { takes_time } else { point.storage.durability != Durability::None }
}
