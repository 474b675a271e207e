//! Answers for open loops: the highest sustained rate, and its response times.

use super::cases::{Axis, Difference, Point, along, difference, having, led_alike, lossiest};
use super::closed::fastest;
use super::words::{and, by_axis, by_value, doubts_about_echo, name, place, spread, tie, time, value, with};
use crate::analysis::lists::{listed, median};
use crate::analysis::summary::LED_BY;
use crate::results::{Percentiles, PointResult};
use crate::text::thousands;

/// Share of the offered commands that counts as all.
const WHOLE: f64 = 0.99;

/// Axes of distance, which may change the order of protocols and transports.
const DISTANCES: [&str; 2] = ["delay", "client_delay"];

/// Points of an open loop.
struct Sweep<'s, 'a> {
    cases: &'s [&'s Point<'a>],
    axes: &'s [Axis],
    percentile: Percentile,
}

/// Percentile that an answer is about.
#[derive(Clone, Copy)]
struct Percentile {
    name: &'static str,
    of: fn(Percentiles) -> u64,
}

const P50: Percentile = Percentile { name: "p50", of: |times| times.p50 };
/// Only few commands meet a lost packet, so the median does not show losses.
const P99: Percentile = Percentile { name: "p99", of: |times| times.p99 };

/// Returns the answer about the first axis, then a line for each other axis around the best point.
pub(super) fn answer(cases: &[&Point<'_>], axes: &[Axis]) -> Vec<String> {
    let loses = cases.iter().any(|case| case.at("loss").parse::<f64>().is_ok_and(|loss| loss > 0.0));
    let sweep = Sweep { cases, axes, percentile: if loses { P99 } else { P50 } };
    let Some(best) = sweep.sustained(&lossiest(cases, axes)) else { return vec![sweep.overloaded()] };
    let is_load = |axis: &&Axis| axis.name == "rate" || axis.name == LED_BY;
    let (loads, others): (Vec<&Axis>, Vec<&Axis>) = axes.iter().partition(is_load);
    let Some((asked, others)) = others.split_first() else {
        return sweep.replication(cases).into_iter().chain([sweep.alone(best)]).collect();
    };
    let first = match asked.name.as_str() {
        "durability" | "placement" => sweep.price(best, asked),
        _ if asked.is_quantity() => sweep.scale(best, asked),
        _ => Some(sweep.contest(asked)),
    };
    let mut lines = vec![first.unwrap_or_else(|| sweep.alone(best))];
    let (distances, others): (Vec<&Axis>, Vec<&Axis>) =
        others.iter().copied().partition(|axis| !asked.is_quantity() && DISTANCES.contains(&axis.name.as_str()));
    lines.extend(distances.iter().filter_map(|distance| sweep.soonest(asked, distance)));
    lines.extend(others.iter().filter_map(|axis| sweep.around(best, axis)));
    lines.truncate(3);
    lines.extend(sweep.replication(&[best]));
    lines.extend(loads.iter().filter_map(|axis| sweep.around(best, axis)));
    lines
}

/// Returns the offered commands a second.
fn offered(case: &Point<'_>) -> f64 {
    case.median(|run| run.offered_per_s).unwrap_or_default()
}

/// Returns true if a point answered all that was offered, with a tolerance for random arrivals.
fn keeps_up(case: &Point<'_>) -> bool {
    let is_overloaded = |run: &PointResult| run.warnings.iter().any(|warning| warning.starts_with("overloaded:"));
    let share = |run: &PointResult| {
        let came = run.commands as f64 * 1e9 / run.window_ns as f64;
        let chance = 3.0 / (run.commands.max(1) as f64).sqrt();
        Some(run.completed_per_s / came.min(run.offered_per_s?) + chance.min(0.1))
    };
    !case.runs.iter().any(|run| is_overloaded(run)) && case.median(share).is_some_and(|share| share >= WHOLE)
}

impl<'s, 'a> Sweep<'s, 'a> {
    /// Returns the response time of each repetition.
    fn times(&self, case: &Point<'_>) -> Vec<f64> {
        case.each(|run| run.response_ns.if_any().map(|times| (self.percentile.of)(times) as f64))
    }

    fn median_time(&self, case: &Point<'_>) -> f64 {
        median(&self.times(case)).unwrap_or(f64::NAN)
    }

    fn time(&self, case: &Point<'_>) -> String {
        time(self.median_time(case))
    }

    /// Returns the point with the highest sustained rate; of equals, the one with the shortest response time.
    fn sustained(&self, cases: &[&'s Point<'a>]) -> Option<&'s Point<'a>> {
        let able = cases.iter().copied().filter(|case| keeps_up(case));
        let soonest = |a: &&Point<'_>, b: &&Point<'_>| self.median_time(b).total_cmp(&self.median_time(a));
        able.max_by(|a, b| offered(a).total_cmp(&offered(b)).then(soonest(a, b)))
    }

    /// Names the highest throughput if no point sustained its rate.
    fn overloaded(&self) -> String {
        let Some(best) = fastest(self.cases) else { return "No command was answered.".into() };
        let rates = if self.axes.iter().any(|axis| axis.name == "rate") { "any of the rates" } else { "the rate" };
        let (protocol, most) = (best.subject(), thousands(best.rate()));
        format!("Nothing kept up with {rates}: {protocol} carried {most} commands/s at most{}.", self.place(best, &[]))
    }

    /// Returns the words for a value that sustained none of the offered rates.
    fn not_one_rate(&self) -> &'static str {
        if self.axes.iter().any(|axis| axis.name == "rate") { "with none of the rates" } else { "does not" }
    }

    /// Names a point's coordinates, without its protocol and the axes in `but`.
    fn place(&self, case: &Point<'_>, but: &[&str]) -> String {
        place(case, self.axes, &[&["protocol"], but].concat())
    }

    /// Returns the highest rate that a single protocol sustained, with its response times.
    fn alone(&self, best: &Point<'_>) -> String {
        let rates = self.axes.iter().find(|axis| axis.name == "rate");
        let higher = rates.map(|axis| axis.values.iter().skip_while(|rate| *rate != best.at("rate")).nth(1));
        let tried = match higher {
            None => String::new(),
            Some(None) => ", the highest rate tried".to_owned(),
            Some(Some(rate)) => format!(", and not with {}", value(rate)),
        };
        let time_at = |percentile| time(median(&Self { percentile, ..*self }.times(best)).unwrap_or(f64::NAN));
        let spread = spread(&Self { percentile: P50, ..*self }.times(best));
        let (protocol, rate, place) = (best.subject(), thousands(offered(best)), self.place(best, &["rate"]));
        let [p50, p99] = [P50, P99].map(time_at);
        format!(
            "{protocol} keeps up with {rate} commands/s{tried}{place}, with a p50 of {p50}{spread} and a p99 of {p99}."
        )
    }

    /// Ranks the values of an axis by the highest rate that each sustains, and then by response time, with the other
    /// settings of the best point.
    fn contest(&self, asked: &Axis) -> String {
        let cases = lossiest(self.cases, self.axes);
        let title = |case: &Point<'_>| name(&asked.name, case.at(&asked.name));
        let Some(mut alike) = led_alike(&cases, asked) else { return self.led_apart(asked) };
        let Some(best) = self.sustained(&alike) else { return self.overloaded() };
        alike.retain(|case| case.matches(best, self.axes, &[&asked.name, "rate"]));
        let of_value = |value: &String| self.sustained(&having(&alike, &asked.name, value));
        let mut able: Vec<&Point<'_>> = asked.values.iter().filter_map(of_value).collect();
        let sooner = |a: &&Point<'_>, b: &&Point<'_>| self.median_time(a).total_cmp(&self.median_time(b));
        able.sort_by(|a, b| offered(b).total_cmp(&offered(a)).then(sooner(a, b)));
        let Some(first) = able.first().copied() else { return self.overloaded() };
        let (level, behind): (Vec<&Point<'_>>, Vec<&Point<'_>>) =
            able.iter().partition(|case| offered(case).to_bits() == offered(first).to_bits());
        let slower = |case: &&Point<'_>| format!("{} keeps up with only {}", title(case), thousands(offered(case)));
        let mut fallen: Vec<String> = behind.iter().map(slower).collect();
        let was_tried = |value: &&String| alike.iter().any(|case| case.at(&asked.name) == *value);
        let unable = asked.values.iter().filter(was_tried).filter(|value| of_value(value).is_none());
        let unable: Vec<String> = unable.map(|value| name(&asked.name, value)).collect();
        fallen.extend((!unable.is_empty()).then(|| format!("{} {}", and(&unable), self.not_one_rate())));
        let fallen = if fallen.is_empty() { String::new() } else { format!("; {}", fallen.join(", ")) };
        let (rate, place) = (thousands(offered(first)), place(first, self.axes, &[&asked.name, "rate"]));
        let (percentile, soonest) = (self.percentile.name, self.time(first));
        let own = self.times(first);
        let spread = spread(&own);
        if level.len() == 1 && !fallen.is_empty() {
            let title = title(first);
            return format!(
                "{title} keeps up with {rate} commands/s{place}, with a {percentile} of {soonest}{spread}{fallen}."
            );
        }
        let is_tied = |case: &&&Point<'_>| difference(&own, &self.times(case)) != Difference::Clear;
        let (tied, later): (Vec<&Point<'_>>, Vec<&Point<'_>>) = level.iter().partition(is_tied);
        let later = listed(later, |case| format!(", {} {}", title(case), self.time(case)), "");
        let at = format!("at {rate} commands/s{place}: {percentile}");
        if tied.len() == 1 {
            return format!("{} answers soonest {at} {soonest}{spread}{later}{fallen}.", title(first));
        }
        let figures: Vec<String> = tied.iter().map(|case| self.time(case)).collect();
        format!("{} {at} {}{spread}{later}{fallen}.", tie(&tied, asked), and(&figures))
    }

    /// Names the fastest values of an axis at each distance.
    fn soonest(&self, asked: &Axis, distance: &Axis) -> Option<String> {
        let winner = |far: &String| {
            let here = having(self.cases, &distance.name, far);
            let best = self.sustained(&here)?;
            let rivals = here.iter().copied().filter(|case| case.matches(best, self.axes, &[&asked.name]));
            let is_level = |case: &&Point<'_>| {
                keeps_up(case) && difference(&self.times(best), &self.times(case)) != Difference::Clear
            };
            let level: Vec<String> =
                rivals.filter(is_level).map(|case| name(&asked.name, case.at(&asked.name))).collect();
            Some((far.clone(), format!("{} ({})", and(&level), self.time(best))))
        };
        by_value("Soonest", distance, &distance.values.iter().filter_map(winner).collect::<Vec<_>>())
    }

    /// Lists response times that do not compare, because the points had different leaders.
    fn led_apart(&self, asked: &Axis) -> String {
        let figure = |value: &String| {
            let best = self.sustained(&having(self.cases, &asked.name, value))?;
            let place = place(best, self.axes, &[&asked.name]);
            Some(format!("{} {}{place}", name(&asked.name, value), self.time(best)))
        };
        let figures = and(&asked.values.iter().filter_map(figure).collect::<Vec<_>>());
        let percentile = self.percentile.name;
        format!("Chance gave them other leaders, so {percentile} does not compare: {figures}; set cluster.leader.")
    }

    /// Describes what each other value of an axis adds to the response time of the first.
    fn price(&self, best: &Point<'_>, asked: &Axis) -> Option<String> {
        let line = self.along(best, asked);
        let [free, paid @ ..] = &line[..] else { return None };
        let percentile = self.percentile.name;
        let cost = |paid: &&Point<'_>| {
            let title = name(&asked.name, paid.at(&asked.name));
            let delay = self.median_time(paid) - self.median_time(free);
            if !keeps_up(paid) {
                return format!("{title} does not keep up with {} commands/s", thousands(offered(paid)));
            }
            let is_told = difference(&self.times(free), &self.times(paid)) == Difference::Clear;
            if is_told && delay > 0.0 {
                format!("{title} costs {} of {percentile}", time(delay))
            } else {
                format!("{title} costs nothing that these runs can tell")
            }
        };
        let costs: Vec<String> = paid.iter().rev().map(cost).collect();
        let (protocol, time, at) = (free.subject(), self.time(free), self.place(free, &[&asked.name]));
        let base = with(&asked.name, free.at(&asked.name));
        (!costs.is_empty()).then(|| format!("{}, where {protocol} has {time} {base}{at}.", costs.join("; ")))
    }

    /// Describes how response time depends on a quantity.
    fn scale(&self, best: &Point<'_>, asked: &Axis) -> Option<String> {
        let line = self.along(best, asked);
        let [first, .., last] = &line[..] else { return None };
        let [from, to] = [first, last].map(|case| with(&asked.name, case.at(&asked.name)));
        let [early, late] = [first, last].map(|case| self.time(case));
        let (protocol, percentile, at) =
            (best.subject(), self.percentile.name, self.place(best, &[&asked.name]).replacen(" with ", ", ", 1));
        if let Some(failed) = line.iter().find(|case| !keeps_up(case)) {
            let able = line.iter().filter(|case| keeps_up(case)).count();
            let (rate, count) = (thousands(offered(failed)), line.len());
            let failed = with(&asked.name, failed.at(&asked.name));
            return Some(format!(
                "{protocol} keeps up with {rate} commands/s in {able} of {count} cases, and not {failed}."
            ));
        }
        Some(if difference(&self.times(first), &self.times(last)) == Difference::Clear {
            format!("{protocol} has a {percentile} of {early} {from}, and of {late} {to}{at}.")
        } else {
            format!("{protocol} has about the same {percentile} {from} and {to}: {early} and {late}{at}.")
        })
    }

    /// Returns the points that differ from `best` only on this axis, sorted by their values.
    fn along(&self, best: &Point<'_>, axis: &Axis) -> Vec<&'s Point<'a>> {
        along(best, self.cases, self.axes, axis, |a, b| a.runs.len().cmp(&b.runs.len()))
    }

    /// Lists response times by the values of one axis, with the other settings of the best point.
    fn around(&self, best: &Point<'_>, axis: &Axis) -> Option<String> {
        let figure = |case: &Point<'_>| Some(self.time(case) + if keeps_up(case) { "" } else { " (overloaded)" });
        by_axis(self.percentile.name, axis, &self.along(best, axis), figure)
    }

    /// Describes what replication adds to the p50 of a single server (`echo`) at each sustained rate; `None` if
    /// `echo` was not measured.
    fn replication(&self, cases: &[&Point<'_>]) -> Option<String> {
        let mut able: Vec<&Point<'_>> = cases.iter().copied().filter(|case| keeps_up(case)).collect();
        let has_echo = |run: &&PointResult| run.floor.as_ref().is_some_and(|floor| floor.echo_p50_ratio.is_some());
        able.retain(|case| case.runs.iter().any(&has_echo));
        able.sort_by(|a, b| offered(a).total_cmp(&offered(b)));
        let subject = able.first()?.subject();
        let added = |case: &Point<'_>| {
            let ratio = case.median(|run| run.floor.as_ref()?.echo_p50_ratio)?;
            Some(case.p50()? * (1.0 - 1.0 / ratio)).filter(|&added| added > 0.0)
        };
        let mut costs: Vec<String> = Vec::new();
        let mut doubts = "";
        for case in &able {
            let Some(added) = added(case) else { continue };
            let at = match cases.len() {
                1 => self.place(case, &["rate"]),
                _ if self.axes.len() == 1 && !costs.is_empty() => format!(" at {}", thousands(offered(case))),
                _ => self.place(case, &[]),
            };
            let of = if costs.is_empty() { " of p50" } else { "" };
            costs.push(format!("{}{of}{at}", time(added)));
            doubts = if doubts.is_empty() { doubts_about_echo(case) } else { doubts };
        }
        if costs.is_empty() {
            return Some(format!(
                "Replication costs no p50 that these runs can tell: {subject} beside one server (echo)."
            ));
        }
        Some(format!("Replication costs {}: {subject} over one server (echo){doubts}.", and(&costs)))
    }
}
