//! Answers of random configs, held against their stored lines by an oracle that shares no code with the program's analysis.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::thread;

use quorumbench_protocols::Prng;
use serde_json::Value as Json;

use crate::support::desk::Desk;
use crate::support::reported::lines;
use crate::support::tries;

#[test]
fn a_few_random_configs_are_answered_truly() {
    try_configs(0..4);
}

#[test]
#[ignore = "long"]
fn hundreds_of_random_configs_are_answered_truly() {
    let count = tries(150, 10);
    let seen = thread::scope(|scope| {
        let halves = [0, 1].map(|half| scope.spawn(move || try_configs(100 + half * count..100 + (half + 1) * count)));
        halves.map(|half| half.join().expect("all answers are true")).concat()
    });
    for kind in ["majority", "outage", "partial outage", "errors", "overload", "winner", "tie", "lost"] {
        assert!(seen.contains(&kind) || !cfg!(feature = "thorough"), "no config had: {kind}");
    }
}

/// Checks the configs of these seeds. Returns the kinds of things that their answers had to say.
fn try_configs(seeds: std::ops::Range<u64>) -> Vec<&'static str> {
    let mut seen = Vec::new();
    for seed in seeds {
        let config = draw(&mut Prng::new(seed));
        let desk = Desk::new(&config);
        let said = desk.run(&["run", "x.toml", "--quiet", "--json"]);
        assert!(matches!(said.code, Some(0 | 5)), "seed {seed}: {}\n{config}", said.err);
        let document: Json = serde_json::from_str(&said.out).expect("one document");
        let mut oracle = Oracle::new(&document, lines(&desk.only_run("results")));
        if let Err(lie) = oracle.check() {
            panic!("seed {seed}: {lie}\n\n{}\n\n{config}", oracle.answer.join("\n"));
        }
        seen.extend(oracle.seen);
    }
    seen
}

fn pick<T: Copy>(prng: &mut Prng, choices: &[T]) -> T {
    choices[prng.below(choices.len() as u64) as usize]
}

/// Draws a config in which one axis is compared, perhaps at two rates.
fn draw(prng: &mut Prng) -> String {
    let family = pick(prng, &["log", "log", "reads", "groups", "shards", "bank", "stores"]);
    let replicas = if family == "shards" { 6 } else { pick(prng, &[3, 5]) };
    let clients = pick(prng, &[1, 2, 3]);
    let (axis, protocols, more) = match family {
        "stores" => ("protocol", "['raft', 'crdt-store', 'gossip-store']", "cluster.machine = 'kv'"),
        "reads" => {
            ("mode", "'raft'", "cluster.machine = 'kv'\nload.reads = 0.8\nreads.mode = ['index', 'lease', 'stale']")
        }
        "groups" => ("protocol", "['raft', 'zab']", "cluster.groups = 3"),
        "shards" => ("protocol", "['raft', 'multipaxos']", "cluster.groups = 2\ncluster.copies = 3"),
        "bank" => (
            "scheme",
            "'raft'",
            "cluster.machine = 'bank'\ncluster.groups = 2\ntransactions.scheme = ['2pc', 'implicit']",
        ),
        _ => ("protocol", pick(prng, &["['raft', 'multipaxos', 'zab']", "['raft', 'paxos']"]), ""),
    };
    let load = pick(prng, &["rate = 300", "rate = [200, 400]", "arrival = 'closed'\nload.outstanding = 6"]);
    let mut config = format!(
        "name = 'drawn'\ncluster.transport = 'sim'\ncluster.protocol = {protocols}\ncluster.replicas = {replicas}\n{more}\n\
         load.{load}\nload.clients = {clients}\nload.resend = '50ms'\nnetwork.client_delay = '5ms'\n\
         cluster.election_timeout = '150ms'\ncluster.heartbeat = '30ms'\n\
         run = {{ warmup = '100ms', duration = '2s', repetitions = {}, seed = {} }}\n",
        pick(prng, &[1, 2, 4, 4]),
        prng.below(1000),
    );
    // Replicas that are so slow never finish the elections of three groups.
    if family != "groups" {
        config += pick(prng, &["", "", "", "cost.turn = '4ms'\ncost.frame = '2ms'\n"]);
    }
    config += if family == "stores" { "" } else { "cost.sync = '100us'\n" };
    if family != "bank" {
        config += pick(prng, &["", "load.timeout = '300ms'\n"]);
    }
    let figure = pick(prng, &["", "'p50'", "'p99', 'throughput'", "'no-service', 'errors'"]);
    if !figure.is_empty() {
        let _ = writeln!(config, "question = {{ figures = [{figure}], by = ['{axis}', 'rate'] }}");
    }
    let mut kinds = vec!["kill", "kill", "final kill", "final kill", "pause", "partition", "slow-link"];
    kinds.extend((family != "shards" && clients > 1).then_some("split"));
    kinds.extend((family != "stores").then_some("slow-disk"));
    if prng.below(5) == 0 {
        kinds = vec!["final kill"];
    }
    for _ in 0..prng.below(6) {
        let (at, length, target) = (200 + 100 * prng.below(11), 100 + 100 * prng.below(6), prng.below(replicas));
        let rest = match pick(prng, &kinds) {
            "final kill" => "kind = 'kill'".to_owned(),
            kind if kind.starts_with("slow") => format!("kind = '{kind}'\nfor = '{length}ms'\nextra = '20ms'"),
            kind => format!("kind = '{kind}'\nfor = '{length}ms'"),
        };
        let _ = writeln!(config, "[[faults]]\nat = '{at}ms'\ntarget = {target}\n{rest}");
    }
    config
}

/// The repetitions of each point, by its coordinates.
type Points = BTreeMap<String, Vec<Json>>;
/// A claim that the stored lines contradict.
type Lie = String;

struct Oracle {
    answer: Vec<String>,
    cells: Vec<Json>,
    points: Points,
    seen: Vec<&'static str>,
}

impl Oracle {
    fn new(document: &Json, lines: Vec<Json>) -> Self {
        let mut points = Points::new();
        lines.into_iter().for_each(|line| points.entry(line["axes"].to_string()).or_default().push(line));
        let answer = serde_json::from_value(document["answer"].clone()).expect("sentences");
        Self { answer, cells: document["cells"].as_array().expect("cells").clone(), points, seen: Vec::new() }
    }

    fn check(&mut self) -> Result<(), Lie> {
        self.tops_are_true()?;
        self.troubles_are_named()?;
        self.cells.iter().try_for_each(|cell| self.is_stored(cell))?;
        self.answer.iter().try_for_each(|sentence| self.quotes_what_is_stored(sentence))?;
        self.winners_are_shown()
    }

    /// Returns whether the answer gives the rate below that of a line as the highest of its curve.
    fn is_past_top(&self, line: &Json) -> bool {
        let axes = line["axes"].as_object().expect("axes");
        let is_named = |word: &str| match word.trim_end_matches(',').split_once('=') {
            Some((axis, value)) => axes[axis] == value,
            None => word == "At" || axes["protocol"] == word,
        };
        let curves = self.answer.iter().filter_map(|said| said.split_once(" holds "));
        let mut ended = curves.filter(|(_, rest)| amount(rest.trim_start_matches("at least ")) == Some(200.0));
        line["axes"]["rate"] == 400 && ended.any(|(name, _)| name.split(' ').all(is_named))
    }

    fn tops_are_true(&self) -> Result<(), Lie> {
        let lacks_answers = |line: &&Json| {
            let answered = number(&line["completed_per_s"]) * number(&line["window_ns"]) / 1e9;
            faults(line).count() == 0 && (answered < 0.99 * number(&line["commands"]) || number(&line["errors"]) > 0.0)
        };
        let mut ended = self.points.iter().filter(|(_, lines)| self.is_past_top(&lines[0]));
        let held = ended.find(|(_, lines)| 2 * lines.iter().filter(lacks_answers).count() < lines.len());
        held.map_or(Ok(()), |(point, _)| Err(format!("{point} is not past a top")))
    }

    fn troubles_are_named(&mut self) -> Result<(), Lie> {
        let has = |is: &dyn Fn(&Json) -> bool| self.points.values().flatten().any(is);
        let any_fault = |is: &dyn Fn(&Json) -> bool| has(&|line| faults(line).any(is));
        let is_minority = |fault: &Json| 2.0 * number(&fault["voters"]["up"]) <= number(&fault["voters"]["of"]);
        // Writes must stop if no later fault or end of one can bring the majority back.
        let is_lost_for_good = |line: &Json| {
            let is_final = |fault: &Json| fault["kind"] == "kill" && fault["until_ns"].is_null();
            faults(line).all(is_final) && faults(line).any(is_minority)
        };
        let is_served = |line: &Json| !faults(line).any(|fault| number(&fault["gap_ns"]) >= 100e6);
        let is_overloaded = |line: &Json| line["warnings"].to_string().contains("\"overloaded:");
        let is_void = |line: &Json| line["response_ns"]["count"] == 0;
        let expected = [
            ("majority", any_fault(&is_minority), &["No majority"][..]),
            ("outage", has(&|line| !is_served(line) && !is_overloaded(line) && has_silence(line)), &["No service"]),
            ("partial outage", has(&|line| is_lost_for_good(line) && is_served(line)), &["No service"]),
            (
                "errors",
                has(&|line| number(&line["errors"]) > 0.0 && !self.is_past_top(line)),
                &["Commands that were never answered"],
            ),
            (
                "overload",
                has(&|line| is_overloaded(line) && !is_void(line) && !self.is_past_top(line)),
                &["Overloaded", "No service"],
            ),
            ("lost", any_fault(&|fault| number(&fault["lost"]) > 0.0), &["Acknowledged writes that were lost"]),
            ("unsettled", has(&|line| number(&line["transactions"]["unsettled"]) > 0.0), &["Transactions that never"]),
        ];
        let first_cells = self.answer.iter().position(|sentence| title_of(sentence).is_some()).unwrap_or(usize::MAX);
        for (kind, happened, beginnings) in expected {
            let is_said =
                self.answer.iter().take(first_cells).any(|said| beginnings.iter().any(|it| said.starts_with(it)));
            let is_exact = !["outage", "partial outage", "overload"].contains(&kind);
            if happened && !is_said || is_exact && is_said && !happened {
                return Err(format!("{kind}: it happened is {happened}, and it is said first is {is_said}"));
            }
            if happened
                && self.answer.iter().any(|said| said.starts_with("No fault") || said.starts_with("Every point"))
            {
                return Err(format!("{kind} is denied"));
            }
            self.seen.extend(happened.then_some(kind));
        }
        Ok(())
    }

    fn repetitions(&self, cell: &Json) -> &[Json] {
        let axes = cell["axes"].as_object().expect("axes");
        let mut fitting =
            self.points.values().filter(|lines| axes.iter().all(|(axis, at)| lines[0]["axes"][axis] == *at));
        let lines = fitting.next().expect("a cell has a point");
        assert!(fitting.next().is_none(), "a cell names all its conditions: {cell}");
        lines
    }

    fn values(&self, cell: &Json) -> Vec<f64> {
        let figure = cell["figure"].as_str().expect("a name");
        let mut values: Vec<f64> = self.repetitions(cell).iter().filter_map(|line| value(figure, line)).collect();
        values.sort_by(f64::total_cmp);
        values
    }

    fn is_stored(&self, cell: &Json) -> Result<(), Lie> {
        let values = self.values(cell);
        let (value, interval) = match values[..] {
            [] => (None, None),
            _ if cell["figure"] == "errors" => (Some(values.iter().sum()), None),
            [only] => (Some(only), None),
            [low, .., high] => {
                (Some(values[(values.len() - 1) / 2].midpoint(values[values.len() / 2])), Some([low, high]))
            }
        };
        let expected = serde_json::json!([value, interval]);
        let is_true = expected == serde_json::json!([cell["value"], cell["interval"]]);
        is_true.then_some(()).ok_or_else(|| format!("{cell} is not {expected}"))
    }

    /// Holds the numbers of a sentence against the cells, or against the lines if it tells of a trouble.
    fn quotes_what_is_stored(&self, sentence: &str) -> Result<(), Lie> {
        let all = || self.points.values().flatten();
        let (quoted, stored): (Vec<f64>, Vec<f64>) = if sentence.starts_with("No service") {
            let lengths = |line: &Json| {
                let effects = line["effects"].as_array().into_iter().flatten();
                let outages =
                    effects.flat_map(|effect| ["outage", "cut_off"].map(|key| number(&effect[key]["length_ns"])));
                outages.chain(faults(line).map(|fault| number(&fault["gap_ns"]))).collect::<Vec<_>>()
            };
            (sentence.split(" for ").skip(1).filter_map(amount).collect(), all().flat_map(lengths).collect())
        } else if let Some(count) = sentence.strip_prefix("Commands that were never answered: ") {
            let points = self.points.values().filter(|lines| !self.is_past_top(&lines[0]));
            let sums = points.map(|lines| lines.iter().map(|line| number(&line["errors"])).sum());
            (Vec::from_iter(amount(count)), vec![sums.fold(0.0, f64::max)])
        } else if let Some(rate) = sentence.strip_prefix("Overloaded: ") {
            (Vec::from_iter(amount(rate)), all().map(|line| number(&line["completed_per_s"])).collect())
        } else {
            return self.lists_cells(sentence);
        };
        let wrong = quoted.iter().find(|&&said| !stored.iter().any(|&stored| is_rounded(said, stored)));
        if quoted.is_empty() || wrong.is_some() { Err(format!("{wrong:?} is not stored: {sentence}")) } else { Ok(()) }
    }

    fn lists_cells(&self, sentence: &str) -> Result<(), Lie> {
        let index = self.answer.iter().position(|said| std::ptr::eq(said.as_str(), sentence)).expect("a sentence");
        let title = if sentence.starts_with("At ") {
            self.answer[..index].iter().rev().find_map(|said| title_of(said))
        } else {
            title_of(sentence)
        };
        let (Some(figure), Some((head, entries))) = (title, sentence.split_once(": ")) else { return Ok(()) };
        let entries = entries.split("; all marked: ").next().unwrap_or_default().trim_end_matches('.');
        for entry in entries.split(", ") {
            let name = entry.rsplit_once(" with ").expect("a value of the compared axis").1;
            let cell = self.cell(figure, name, head).ok_or_else(|| format!("{entry} has no cell"))?;
            match (amount(entry), cell["value"].as_f64()) {
                (Some(said), Some(value)) if is_rounded(said, value) => {}
                (None, None) => {}
                _ => return Err(format!("{entry} is not {cell}")),
            }
        }
        Ok(())
    }

    /// Finds the cell of a rival, at the rate that `place` names, if any.
    fn cell(&self, figure: &str, name: &str, place: &str) -> Option<&Json> {
        self.cells.iter().find(|cell| {
            let axes = cell["axes"].as_object().expect("axes");
            let is_here = axes.get("rate").is_none_or(|rate| place.contains(&format!("rate={rate}")));
            cell["figure"] == figure && is_here && axes.values().any(|value| value == name)
        })
    }

    fn winners_are_shown(&mut self) -> Result<(), Lie> {
        let verdict =
            self.answer.iter().find_map(|said| said.strip_prefix("Lowest ").or(said.strip_prefix("Highest ")));
        let Some((figure, clauses)) = verdict.and_then(|verdict| verdict.trim_end_matches('.').split_once(": ")) else {
            return Ok(());
        };
        let mut seen = Vec::new();
        for clause in clauses.split("; ") {
            seen.extend(clause.starts_with("a tie").then_some("tie"));
            let name = clause.split([' ', ',']).next().unwrap_or_default();
            let places = if clause.contains("rate=") { vec![clause] } else { vec!["rate=200", "rate=400"] };
            for winner in places.into_iter().filter_map(|place| self.cell(figure, name, place)) {
                let is_rival = |cell: &&Json| {
                    cell["figure"] == figure && cell["axes"]["rate"] == winner["axes"]["rate"] && *cell != winner
                };
                let own = self.values(winner);
                for other in self.cells.iter().filter(is_rival).map(|rival| self.values(rival)) {
                    // With four repetitions, a rank test passes only if the ranges do not meet.
                    let is_apart =
                        if figure == "throughput" { own.first() >= other.last() } else { own.last() <= other.first() };
                    if own.len() < 4 || !is_apart {
                        return Err(format!("{name} wins with {own:?} against {other:?}"));
                    }
                }
                seen.push("winner");
            }
        }
        self.seen.extend(seen);
        Ok(())
    }
}

/// Returns a figure of a line; infinite for a time if nothing was answered.
fn value(figure: &str, line: &Json) -> Option<f64> {
    let is_void = line["completed_per_s"] == 0.0 || line["response_ns"]["count"] == 0;
    match figure {
        "throughput" => line["completed_per_s"].as_f64(),
        "errors" => line["errors"].as_f64(),
        "p50" | "p99" => line["response_ns"][figure].as_f64().or(is_void.then_some(f64::INFINITY)),
        "staleness" => line["staleness_ns"]["p50"]
            .as_f64()
            .or((is_void && line.get("staleness_ns").is_some()).then_some(f64::INFINITY)),
        "no-service" => {
            let outages =
                line["effects"].as_array()?.iter().filter_map(|effect| effect["outage"]["length_ns"].as_f64());
            outages.chain(faults(line).filter_map(|fault| fault["gap_ns"].as_f64())).reduce(f64::max)
        }
        other => panic!("the oracle does not know {other}"),
    }
}

fn faults(line: &Json) -> impl Iterator<Item = &Json> {
    line["faults"].as_array().into_iter().flatten()
}

/// Returns whether a timeline has three steps in a row without an answer, after answers in each of its first three.
fn has_silence(line: &Json) -> bool {
    let steps: Vec<f64> = line["timeline"]["completed"].as_array().into_iter().flatten().map(number).collect();
    steps.iter().take(3).all(|&step| step > 0.0) && steps.windows(3).any(|steps| steps.iter().sum::<f64>() == 0.0)
}

/// Returns a number, or one that fails every comparison.
fn number(value: &Json) -> f64 {
    value.as_f64().unwrap_or(f64::NAN)
}

/// Returns the figure whose cells a sentence begins to list.
fn title_of(sentence: &str) -> Option<&str> {
    let (_, rest) = sentence.split_once(": ")?.0.split_once(" (")?;
    Some(rest.split_once(") by ")?.0)
}

/// Parses the number with which a text begins, in nanoseconds if it is a time.
fn amount(text: &str) -> Option<f64> {
    let mut words = text.split(' ');
    let number: f64 = words.next()?.replace(',', "").trim_end_matches('.').parse().ok()?;
    let unit = words.next().unwrap_or_default().trim_end_matches([',', '.', ';']);
    Some(
        number
            * [("us", 1e3), ("ms", 1e6), ("s", 1e9)].iter().find(|(name, _)| *name == unit).map_or(1.0, |(_, ns)| *ns),
    )
}

fn is_rounded(said: f64, stored: f64) -> bool {
    (said - stored).abs() <= (0.005_1 * stored).max(if stored < 1e3 { 0.51 } else { 0.0 })
}
