//! The outcome of a search as labelled lines, in the form of a run's answer.

use quorumbench_analysis::amount;
use quorumbench_analysis::answer::capitalized;
use quorumbench_analysis::compare::statistics::median;
pub(crate) use quorumbench_analysis::evidence::Evidence;
use quorumbench_analysis::limits::Limit;
use quorumbench_analysis::lines::{Entry, Line, Role};
use quorumbench_analysis::lists::bounds;
use quorumbench_config::spec::keys::CLIENTS;
use quorumbench_config::spec::metrics::Scale;
use quorumbench_config::spec::{Key, Value};
use quorumbench_config::text::thousands;

use super::caps::BatchLimits;
use super::confirm::difference;
use super::remarks::Remarks;
use super::space::Space;
use super::text::value_text;
use super::{Contender, LoadLevel, Plan, RunKind, TuneConclusion, TuneOutcome};

/// Most settings that Basis names.
const MAX_SETTINGS: usize = 8;
/// The factor between the runs of a finalist up to which their median stands for them.
const MAX_QUIET_SPREAD: f64 = 1.2;

/// Returns the lines of an outcome.
pub(super) fn lines(outcome: &TuneOutcome, remarks: &Remarks, space: &Space, plan: &Plan) -> Vec<Line> {
    let confirmed = outcome.contenders.iter().filter_map(|each| Some((space.objective.worth(each.value()?), each)));
    let best = match outcome.finding {
        TuneConclusion::GeneratorLimited { .. } => confirmed.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, each)| each),
        _ => outcome.chosen(),
    };
    let conditions = space.conditions().text(MAX_SETTINGS);
    let basis = if outcome.contenders.iter().all(|each| each.levels.is_empty()) {
        conditions
    } else {
        format!("{conditions}; {} runs of each finalist", plan.repetitions)
    };
    let (capped, raised) = match space.batch_limits {
        Some(limits @ BatchLimits::Capped { .. }) => (Some(limits.text()), None),
        limits => (None, limits.map(BatchLimits::text)),
    };
    let strict = (space.objective.lowers_cost() && plan.slo.under().is_empty()).then(|| {
        "without an SLO, settings that miss any node are ruled out; a limit on residue allows them".to_owned()
    });
    let edges = outcome.chosen().map(|chosen| at_edges(chosen, outcome, remarks, space, plan)).unwrap_or_default();
    let mut lines = vec![
        Line::new("Recommended", recommendation(outcome, space, plan)),
        Line::new(
            "Problems",
            problem(outcome, space, plan).iter().chain(&remarks.problems).chain(&capped).map(Entry::main),
        ),
        Line::new("SLO", slo(outcome, plan).map(Entry::main)),
        Line::new(
            &capitalized(&space.metrics()[0].label().replace('-', " ")),
            best.into_iter().flat_map(|best| achieved(best, remarks, space, plan)).chain(edges.iter().map(Entry::main)),
        ),
        Line::new("Bottleneck", remarks.limit.iter().map(Entry::main)),
        Line::new("Basis", [&basis].into_iter().chain(&raised).chain(&strict).chain(&outcome.notes).map(Entry::main)),
    ];
    lines.retain(|line| !line.entries.is_empty());
    lines
}

/// Returns the recommendation, or why there is none.
pub(super) fn conclusion(outcome: &TuneOutcome, space: &Space, plan: &Plan) -> Vec<Entry> {
    match outcome.finding {
        TuneConclusion::Found { .. } | TuneConclusion::NoBetter => recommendation(outcome, space, plan),
        _ => problem(outcome, space, plan).into_iter().chain(slo(outcome, plan)).map(Entry::main).collect(),
    }
}

fn recommendation(outcome: &TuneOutcome, space: &Space, plan: &Plan) -> Vec<Entry> {
    let promising = promising(outcome, space, plan);
    let first = match &outcome.finding {
        TuneConclusion::Found { settings } => Entry::new(Role::Command, settings.to_string()),
        TuneConclusion::NoBetter if space.axes.is_empty() => return Vec::new(),
        TuneConclusion::NoBetter => Entry::main(match promising {
            Some(other) => format!(
                "undecided: {} has a better median, but is not shown to be better than the current {}",
                other.settings.text(),
                plan.default.text()
            ),
            None => format!("keep {}: no candidate is shown to be better", plan.default.text()),
        }),
        TuneConclusion::NotFound { .. } | TuneConclusion::GeneratorLimited { .. } => Entry::main("nothing"),
    };
    let Some(chosen) = outcome.chosen() else { return vec![first] };
    let name = if promising.is_some() { "the current setting" } else { "it" };
    let remarks = unreliable(chosen, outcome, space, plan).into_iter().chain(ties(chosen, name, outcome, space, plan));
    [first].into_iter().chain(remarks.map(Entry::main)).collect()
}

/// Returns the finalist with the best median among those that passed as often as the default, and are too noisy to tell from it.
fn promising<'a>(outcome: &'a TuneOutcome, space: &Space, plan: &Plan) -> Option<&'a Contender> {
    let own = outcome.chosen()?.level()?;
    let mut finalists: Vec<_> = outcome.contenders.iter().filter_map(|each| Some((each, each.level()?))).collect();
    finalists.retain(|(_, level)| {
        let is_noisy = difference(plan, space.objective, [own, level]).evidence == Evidence::Noisy;
        is_noisy && level.held >= own.held && worth(space, level) > worth(space, own)
    });
    finalists.into_iter().max_by(|a, b| worth(space, a.1).total_cmp(&worth(space, b.1))).map(|(each, _)| each)
}

fn worth(space: &Space, level: &LoadLevel) -> f64 {
    space.objective.worth(median(&level.values))
}

/// Names each key whose largest or smallest value is chosen, and beats all finalists that have another.
fn at_edges(chosen: &Contender, outcome: &TuneOutcome, remarks: &Remarks, space: &Space, plan: &Plan) -> Vec<String> {
    let is_beaten = |other: &Contender| {
        let levels = chosen.level().zip(other.level());
        levels.map(|(own, other)| {
            let differs = difference(plan, space.objective, [own, other]).evidence == Evidence::Differs;
            differs && worth(space, own) > worth(space, other)
        })
    };
    let text = |(key, values): &(&Key, Vec<Value>)| {
        let name = key.full();
        // Another value gains nothing if the advice for the bottleneck names only other keys.
        if remarks.remedy.as_ref().is_some_and(|remedy| !remedy.contains(&name)) {
            return None;
        }
        let own = chosen.settings.get(&name)?;
        let others = outcome.contenders.iter().filter(|other| other.settings.get(&name) != Some(own));
        if !others.filter_map(is_beaten).reduce(|all, each| all && each)? {
            return None;
        }
        let [smallest, largest] = bounds(values.iter().filter_map(|value| amount(&value.to_string())));
        let (end, beyond) = match amount(own)? {
            value if value >= largest => ("largest", "larger"),
            value if value <= smallest && value > 1.0 => ("smallest", "smaller"),
            _ => return None,
        };
        Some(format!("{name}={own} is the {end} value that was tried, so a {beyond} one may be better"))
    };
    space.axes.iter().filter(|(key, _)| !space.explores(key)).filter_map(text).collect()
}

/// Names the finalists that passed only in most of their runs: the chosen one, and those that would have been better.
fn unreliable(chosen: &Contender, outcome: &TuneOutcome, space: &Space, plan: &Plan) -> Vec<String> {
    let passes = |level: &LoadLevel| format!("passed in only {} of {} runs", level.held, level.values.len());
    let Some(own) = chosen.level() else { return Vec::new() };
    let mut texts = Vec::new();
    if !chosen.always_held() {
        let reliable = outcome.contenders.iter().filter(|each| each.always_held());
        let reliable: Vec<String> = reliable.map(|each| format!("; {} passed in all", each.settings.text())).collect();
        texts.push(format!("{} {}{}", chosen.settings.text(), passes(own), reliable.concat()));
    }
    for each in &outcome.contenders {
        // A finalist has no confirmed level if a single run broke a condition such as `false-deaths<=0`.
        let Some(level) = each.level().or(each.levels.first()) else { continue };
        if worth(space, level) > worth(space, own) && (level.values.len() / 2 + 1..own.held).contains(&level.held) {
            let more = 4 * plan.repetitions;
            texts.push(format!(
                "{} has a better median, but {}; so few runs cannot show that the recommendation fails less often, so try --set run.repetitions={more}",
                each.settings.text(),
                passes(level)
            ));
        }
    }
    texts
}

/// Names the finalists that are as good as the chosen one, and those that may be.
fn ties(chosen: &Contender, own_name: &str, outcome: &TuneOutcome, space: &Space, plan: &Plan) -> Vec<String> {
    let (mut tied, mut undecided) = (Vec::new(), Vec::new());
    for other in outcome.contenders.iter().filter(|other| other.settings != chosen.settings) {
        let Some(levels) = chosen.level().zip(other.level()) else { continue };
        let difference = difference(plan, space.objective, levels.into());
        let with_ratio = format!("{} ({:.2}x)", other.settings.text(), difference.ratio);
        match difference.evidence {
            Evidence::Same(_) if (1.0 + plan.tolerance) * levels.1.delay < levels.0.delay => {
                let metric = space.metrics()[1];
                let [own, theirs] = [levels.0, levels.1].map(|level| metric.text(level.delay));
                let (settings, name) = (other.settings.text(), metric.label());
                let load = if levels.0.rate == levels.1.rate { "" } else { " at its own rate" };
                tied.push(format!(
                    "{settings} ({:.2}x, with {name} {theirs}{load} instead of {own})",
                    difference.ratio
                ));
            }
            Evidence::Same(_) => tied.push(with_ratio),
            Evidence::Noisy => undecided.push(with_ratio),
            Evidence::Differs | Evidence::Bounded => {}
        }
    }
    let mut texts = Vec::new();
    if !tied.is_empty() {
        texts.push(format!("it ties with {}", tied.join(", and with ")));
    }
    if !undecided.is_empty() {
        let (names, more) = (undecided.join(", or from "), 4 * plan.repetitions);
        texts.push(format!("too noisy to tell {own_name} from {names}; try --set run.repetitions={more}"));
    }
    texts
}

fn problem(outcome: &TuneOutcome, space: &Space, plan: &Plan) -> Option<String> {
    match &outcome.finding {
        TuneConclusion::NotFound { why } if plan.slo.under().is_empty() => {
            Some(format!("Every candidate fails ({why}). List other values, or lower the load."))
        }
        TuneConclusion::GeneratorLimited { why } => {
            let more = if plan.slo.accepts_send_lag() {
                "relax the SLO"
            } else {
                "--accept-send-lag accepts runs that meet the SLO despite the lag"
            };
            let relief = relief_of_clients(space);
            Some(format!(
                "The load generator was the bottleneck, so the cluster was not measured ({why}). {relief}; {more}."
            ))
        }
        _ => None,
    }
}

fn slo(outcome: &TuneOutcome, plan: &Plan) -> Option<String> {
    let remedy = if plan.runs == RunKind::Commands { "lower the load" } else { "list other values" };
    match &outcome.finding {
        _ if plan.slo.under().is_empty() => None,
        TuneConclusion::Found { .. } | TuneConclusion::NoBetter => {
            let how_often = if outcome.chosen().is_some_and(Contender::always_held) { "" } else { " in most runs" };
            let is_unproven = plan.slo.limits().iter().any(Limit::forbids_rare_case);
            let doubt = if is_unproven { " in these trials, but more trials may find a rare case" } else { "" };
            Some(format!("{} is met{how_often}{doubt}", plan.slo))
        }
        TuneConclusion::NotFound { why } => {
            Some(format!("{} is missed by every candidate ({why}). Relax it, or {remedy}.", plan.slo))
        }
        TuneConclusion::GeneratorLimited { .. } => None,
    }
}

/// Returns advice on making the clients faster. In virtual time each has a core of its own, and there is none to pin.
fn relief_of_clients(space: &Space) -> &'static str {
    match space.spec.points().iter().find(|point| point.is_virtual()) {
        Some(point) if point.is_auto(&CLIENTS) => "Give the clients faster cores or NICs",
        Some(_) => "Share the load among more clients (load.clients)",
        None => "Give clients cores of their own (cluster.pin), or fewer replicas",
    }
}

/// Returns the value of a finalist, with its ratio to the default and the rates between which its highest one lies.
fn achieved(contender: &Contender, remarks: &Remarks, space: &Space, plan: &Plan) -> Vec<Entry> {
    let met = contender.level().and_then(|level| level.rate).filter(|_| space.objective.is_rate());
    let Some(value) = met.or_else(|| contender.value()) else { return Vec::new() };
    let metric = space.metrics()[0];
    let value = if metric.scale == Scale::Number && value.fract() != 0.0 {
        metric.text(value)
    } else {
        value_text(metric, value)
    };
    let value = match space.objective.rate {
        _ if space.objective.is_rate() => format!("{value}/s is sustained"),
        Some(rate) if space.spec.points()[0].is_stream() => format!("{value} at {} updates/s", thousands(rate)),
        Some(rate) => format!("{value} at {} commands/s", thousands(rate)),
        None => value,
    };
    let default = plan.default.text();
    let beside = match contender.versus_default.as_ref().map(|versus| (versus.ratio, versus.interval)) {
        Some((Some(ratio), [Some(low), Some(high)])) => {
            format!(", {ratio:.2}x ({low:.2} to {high:.2}) that of the current {default}")
        }
        Some((Some(ratio), _)) => format!(", {ratio:.2}x that of the current {default}"),
        _ if contender.is_default && !default.is_empty() => format!(", with the current {default}"),
        _ => String::new(),
    };
    // Confirming runs may have missed the SLO at rates that the search had passed.
    let higher = contender.levels.iter().filter_map(|level| level.rate).filter(|&rate| Some(rate) > met);
    let missed = higher.chain(contender.ceiling.as_ref().and_then(|ceiling| ceiling.beyond)).reduce(f64::min);
    let bracket = met.and(missed).map(|missed| format!("the SLO was not met reliably at {}/s", thousands(missed)));
    let range = remarks.range.filter(|[low, high]| *high > MAX_QUIET_SPREAD * low).map(|ends| {
        let [low, high] = ends.map(|end| value_text(metric, end));
        format!("that is the median; all its runs of that length had {low} to {high}")
    });
    [value + &beside].into_iter().chain(bracket).chain(range).map(Entry::main).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tune::objective::Goal;

    #[test]
    fn clients_in_virtual_time_are_not_told_to_pin_cores() {
        let relief = |transport: &str| {
            let config = format!(
                "name = 'x'\ntune = ['batch.window']\n[cluster]\ntransport = '{transport}'\n[batch]\nwindow = [1, 2]"
            );
            relief_of_clients(&Space::new(&config, "x.toml", &[], Goal::MaxThroughput, None).expect("a space"))
        };
        assert!(relief("mem").contains("cluster.pin"));
        assert!(relief("sim").contains("faster cores") && !relief("sim").contains("pin"));
    }
}
