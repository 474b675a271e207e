//! Findings of random configs, checked against their stored lines by an oracle that shares no code with the program's analysis.

use std::collections::BTreeMap;
use std::thread;

use quorumbench_protocols::Prng;
use serde_json::{Value as Json, json};

use crate::support::random_configs::{self, pick};

mod best;

use crate::support::desk::Desk;
use crate::support::reported::lines;
use crate::support::tries;

#[test]
#[ignore = "long"]
fn a_few_random_configs_are_answered_truly() {
    try_configs(0..3);
}

#[test]
#[ignore = "long"]
fn random_configs_with_trials_are_answered_truly() {
    let mut seen = Vec::new();
    for seed in 0..tries(30, 6) {
        let config = random_configs::config_with_trials(seed, &mut Prng::new(seed));
        let mut oracle = Oracle::of(&config, None);
        assert_eq!(oracle.check(), Ok(()), "{config}\n{}", oracle.answer.join("\n"));
        seen.extend(oracle.seen);
    }
    assert!(seen.contains(&"winner"), "{seen:?}");
}

#[test]
#[ignore = "long"]
fn hundreds_of_random_configs_are_answered_truly() {
    let count = tries(150, 12);
    let seen = thread::scope(|scope| {
        let halves = [0, 1].map(|half| scope.spawn(move || try_configs(100 + half * count..100 + (half + 1) * count)));
        halves.map(|half| half.join().expect("all answers are true")).concat()
    });
    for kind in [
        "majority",
        "outage",
        "partial outage",
        "errors",
        "overload",
        "winner",
        "tie",
        "lost",
        "held",
        "missed",
        "harm",
    ] {
        assert!(seen.contains(&kind) || !cfg!(feature = "thorough"), "no config had: {kind}");
    }
}

/// Checks the configs of these seeds. Returns the kinds of things that their answers had to say.
fn try_configs(seeds: std::ops::Range<u64>) -> Vec<&'static str> {
    let mut seen = Vec::new();
    let mut lies = Vec::new();
    for seed in seeds {
        let mut prng = Prng::new(seed);
        let config = random_configs::config(seed, &mut prng);
        let mut oracle = Oracle::of(&config, Some(pick(&mut prng, &[50, 500, 5000])));
        lies.extend(
            oracle.check().err().map(|lie| format!("seed {seed}: {lie}\n{}\n{config}", oracle.answer.join("\n"))),
        );
        seen.extend(oracle.seen);
    }
    assert!(lies.is_empty(), "{}", lies.join("\n"));
    seen
}

#[test]
#[ignore = "long unless optimised"]
fn planted_lies_are_found() {
    const CONFIG: &str = "name = 'x'
        cluster = { transport = 'sim', protocol = ['raft', 'paxos'] }
        network.delay = '1ms'
        load.arrival = 'constant'
        run = { warmup = '100ms', duration = '1s', repetitions = 4 }\n";
    let calm = Oracle::of(&format!("{CONFIG}load.rate = 150"), Some(500));
    let dead = Oracle::of(
        &format!("{CONFIG}load.rate = 150\nfaults = [{{ at = '500ms', kind = 'kill', target = [1, 2] }}]"),
        Some(500),
    );
    let slow = Oracle::of(&format!("{CONFIG}load.rate = 800\nbatch = {{ commands = 1, window = 1 }}"), Some(5000));
    let problem = |truth: &Oracle, kind: &str| {
        let mut problems = truth.findings["problems"].as_array().expect("problems").iter();
        format!("/problems/{}", problems.position(|problem| problem["kind"] == kind).expect("such a problem"))
    };
    let lies = [
        (&calm, "/best/0/at/protocol".to_owned(), json!("paxos")),
        (&calm, "/best/0/tied".into(), json!([{"protocol": "paxos"}])),
        (&calm, "/best/0/at".into(), json!({"protocol": "raft", "rate": "150"})),
        (&calm, "/best/0/obstacle".into(), json!({"kind": "overload"})),
        (&calm, "/best".into(), json!([])),
        (&slow, "/best/0/obstacle".into(), Json::Null),
        (&calm, "/metrics/0/rows/0/values/0/value".into(), json!(2.52e6)),
        (&calm, "/problems".into(), json!([{"kind": "overload", "size": 0.33}])),
        (&calm, "/problems".into(), json!([{"kind": "overload", "size": 0.0}])),
        (&dead, problem(&dead, "no_quorum") + "/kind", json!("fell")),
        (&dead, problem(&dead, "lasting_outage") + "/size", json!(1.5e9)),
        (&dead, problem(&dead, "errors") + "/size", json!(1)),
        (&dead, "/faults_were_harmless".into(), json!(true)),
        (&slow, problem(&slow, "overload") + "/kind", json!("fell")),
    ];
    for (truth, place, lie) in lies {
        assert_eq!(truth.clone().check(), Ok(()));
        let mut byzantine = truth.clone();
        *byzantine.findings.pointer_mut(&place).expect("such a finding") = lie.clone();
        assert!(byzantine.check().is_err(), "{place} = {lie}: {:#?}", truth.answer);
    }
    for truth in [calm, dead, slow] {
        assert!(Oracle { has_held: !truth.has_held, ..truth }.check().is_err());
    }
}

#[test]
#[ignore = "long"]
fn tune_recommends_no_loss_or_violation_unless_a_limit_allows_it() {
    const CONFIG: &str = "name = 'x'
        tune = ['transactions.scheme']
        cluster = { transport = 'sim', machine = 'bank', replicas = 4, groups = 4, copies = 1 }
        transactions = { scheme = ['2pc', 'notify'], accounts = 80, audits = 0.1 }
        network.client_delay = '2ms'
        cost = { turn = '200us', frame = '100us' }
        batch.commands = 1
        load.clients = 2
        run = { warmup = '100ms', duration = '1s' }";
    for (slo, is_harmful) in [("p99<50ms", false), ("p99<50ms,anomalies<1000000", true)] {
        let said =
            Desk::new(CONFIG).run(&["tune", "x.toml", "--goal", "max-throughput", "--slo", slo, "--quiet", "--json"]);
        let document: Json = serde_json::from_str(&said.out).expect("one document");
        let scheme = document["outcome"]["finding"]["settings"]["transactions.scheme"].as_str().unwrap_or("2pc");
        let config = CONFIG.replace("['2pc', 'notify']", &format!("'{scheme}'")) + "\nload.rate = 500";
        assert_eq!(
            Oracle::of(&config, None).points.values().flatten().any(has_loss_or_violation),
            is_harmful,
            "{slo}: {scheme}"
        );
    }
}

/// The repetitions of each point, by its coordinates.
type Points = BTreeMap<String, Vec<Json>>;
/// A claim that the stored lines contradict.
type Lie = String;

#[derive(Clone)]
struct Oracle {
    /// The limit of `--slo` on p99, and its verdict.
    limit_ns: Option<f64>,
    has_held: bool,
    /// The rendered lines, for the message of a failure.
    answer: Vec<String>,
    findings: Json,
    cells: Vec<Json>,
    curves: Vec<Json>,
    points: Points,
    seen: Vec<&'static str>,
}

impl Oracle {
    fn of(config: &str, limit_ms: Option<u32>) -> Self {
        let desk = Desk::new(config);
        let slo = limit_ms.map(|ms| format!("--slo=p99<{ms}ms"));
        let said =
            desk.run(&[&["run", "x.toml", "--quiet", "--json"], Vec::from_iter(slo.as_deref()).as_slice()].concat());
        assert!(matches!(said.code, Some(0 | 4 | 5)), "{}\n{config}", said.err);
        let document: Json = serde_json::from_str(&said.out).expect("one document");
        let has_held = document["slo"]["held"] == true;
        assert!(slo.is_none() || (said.code == Some(0)) == has_held);
        assert_eq!(document["findings"]["slo"]["misses"] == json!([]), has_held);
        let mut points = Points::new();
        for line in lines(&desk.only_run("results")) {
            points.entry(line["axes"].to_string()).or_default().push(line);
        }
        let answer = serde_json::from_value(document["answer"].clone()).expect("sentences");
        let [cells, curves] = ["cells", "curves"].map(|key| list(&document[key]).to_vec());
        let (limit_ns, findings) = (limit_ms.map(|ms| f64::from(ms) * 1e6), document["findings"].clone());
        Self { limit_ns, has_held, answer, findings, cells, curves, points, seen: Vec::new() }
    }

    fn slo_is_true(&mut self) -> Result<(), Lie> {
        let Some(limit_ns) = self.limit_ns else { return Ok(()) };
        let all = || self.points.values().flatten();
        let misses = |line: &Json| {
            let keeps =
                number(&line["response_ns"]["p99"]) < limit_ns && number(&line["response_ns"]["count"]) >= 100.0;
            !keeps || number(&line["errors"]) > 0.0 || is_overloaded(line) || has_loss_or_violation(line)
        };
        // A lag in answers or in a replica has no sharp border.
        let may_miss = |line: &Json| lacks_answers(line, 0.99) || faults(line).count() > 0 || is_slow(line);
        let is_true = if self.has_held { !all().any(misses) } else { all().any(|line| misses(line) || may_miss(line)) };
        self.seen.push(if self.has_held { "held" } else { "missed" });
        is_true.then_some(()).ok_or_else(|| format!("the SLO held is {}", self.has_held))
    }

    fn check(&mut self) -> Result<(), Lie> {
        self.max_throughputs_are_true()?;
        self.warnings_are_named()?;
        self.cells.iter().try_for_each(|cell| self.is_stored(cell))?;
        list(&self.findings["problems"]).iter().try_for_each(|problem| self.has_stored_size(problem))?;
        self.slo_is_true()?;
        let seen = best::check(&self.findings, &self.points, self.limit_ns)?;
        self.seen.extend(seen);
        Ok(())
    }

    /// Returns whether the answer gives the rate below that of a line as the highest of its curve.
    fn is_past_max_throughput(&self, line: &Json) -> bool {
        let is_on =
            |curve: &&Json| curve["axes"].as_object().expect("axes").iter().all(|(axis, at)| line["axes"][axis] == *at);
        line["axes"]["rate"] == 400 && self.curves.iter().filter(is_on).any(|curve| curve["highest_rate"] == 200.0)
    }

    fn max_throughputs_are_true(&self) -> Result<(), Lie> {
        let lacks_answers = |line: &&Json| {
            let answered = number(&line["completed_per_s"]) * number(&line["window_ns"]) / 1e9;
            faults(line).count() == 0 && (answered < 0.99 * number(&line["commands"]) || number(&line["errors"]) > 0.0)
        };
        let mut ended = self.points.iter().filter(|(_, lines)| self.is_past_max_throughput(&lines[0]));
        let held = ended.find(|(_, lines)| 2 * lines.iter().filter(lacks_answers).count() < lines.len());
        held.map_or(Ok(()), |(point, _)| Err(format!("{point} is not past a highest sustained rate")))
    }

    fn warnings_are_named(&mut self) -> Result<(), Lie> {
        let has = |is: &dyn Fn(&Json) -> bool| self.points.values().flatten().any(is);
        let any_fault = |is: &dyn Fn(&Json) -> bool| has(&|line| faults(line).any(is));
        let is_minority = |fault: &Json| 2.0 * number(&fault["voters"]["up"]) <= number(&fault["voters"]["of"]);
        // Tendermint needs more than two thirds.
        let lacks_quorum = |line: &Json| {
            let mut voters =
                list(&line["effects"]).iter().map(|effect| [0, 1].map(|at| number(&effect["no_quorum"][at])));
            line["axes"]["protocol"] == "tendermint" && voters.any(|[up, of]| 3.0 * up <= 2.0 * of)
        };
        // Writes must stop if no later fault or end of one can bring the majority back.
        let is_lost_for_good = |line: &Json| {
            let is_final = |fault: &Json| fault["kind"] == "kill" && fault["until_ns"].is_null();
            faults(line).all(is_final) && faults(line).any(is_minority)
        };
        let is_served = |line: &Json| !faults(line).any(|fault| number(&fault["gap_ns"]) >= 100e6);
        // Blocks come at random, and a closed loop is silent while it waits for slow answers.
        let has_pauses = |line: &Json| {
            let usual_ns = 4.0 * number(&line["response_ns"]["p50"]);
            let is_usual = line["offered_per_s"].is_null() && faults(line).all(|it| number(&it["gap_ns"]) < usual_ns);
            line["axes"]["protocol"] == "nakamoto" || is_usual
        };
        let is_named = |line: &Json| number(&line["agreement"]["disagreements"]) > 0.0;
        let is_void = |line: &Json| line["response_ns"]["count"] == 0;
        let expected = [
            ("majority", any_fault(&is_minority) || has(&lacks_quorum), &["no_quorum"][..]),
            ("outage", has(&|line| !is_served(line) && !has_pauses(line) && has_silence(line)), &OUTAGES),
            ("partial outage", has(&|line| is_lost_for_good(line) && is_served(line)), &OUTAGES),
            ("errors", has(&|line| number(&line["errors"]) > 0.0 && !self.is_past_max_throughput(line)), &["errors"]),
            (
                "overload",
                has(&|line| is_overloaded(line) && !is_void(line) && !self.is_past_max_throughput(line)),
                &["overload", "early_overload", "lasting_outage", "outage", "cut_off", "other_outage"],
            ),
            ("lost", any_fault(&|fault| number(&fault["lost"]) > 0.0), &["lost"]),
            ("harm", has(&is_named), &["disagreements"]),
            ("harm", has(&|line| number(&line["transactions"]["counts"]["anomalies"]) > 0.0), &["anomalies"]),
            (
                "unsettled",
                has(&|line| number(&line["transactions"]["unsettled"]) > 0.0 && !self.is_past_max_throughput(line)),
                &["unsettled"],
            ),
        ];
        for (kind, happened, kinds) in expected {
            let is_said =
                list(&self.findings["problems"]).iter().any(|said| kinds.iter().any(|it| said["kind"] == *it));
            let is_exact = !["outage", "partial outage", "overload"].contains(&kind);
            if happened && !is_said || is_exact && is_said && !happened {
                return Err(format!("{kind}: it happened is {happened}, and it is said is {is_said}"));
            }
            let is_unsaturated = list(&self.findings["bottlenecks"]).iter().any(|it| it["kind"] == "not_reached");
            if happened && (self.findings["faults_were_harmless"] == true || is_unsaturated) {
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

    fn is_stored(&self, cell: &Json) -> Result<(), Lie> {
        let (metric, lines) = (cell["figure"].as_str().expect("a name"), self.repetitions(cell));
        let values = || lines.iter().filter_map(|line| value(metric, line));
        let range = [values().fold(f64::INFINITY, f64::min), values().fold(0.0, f64::max)];
        let interval = (values().count() > 1 && !SUMS.contains(&metric)).then_some(range);
        // The interval of trials is not that of the repetitions.
        let has_trials = lines[0].get("commands").is_none();
        let is_true =
            json!(combined(metric, lines)) == cell["value"] && (has_trials || json!(interval) == cell["interval"]);
        is_true.then_some(()).ok_or_else(|| format!("{cell} is not {:?}, {interval:?}", combined(metric, lines)))
    }

    fn has_stored_size(&self, problem: &Json) -> Result<(), Lie> {
        let all = || self.points.values().flatten();
        let stored: Vec<f64> = match problem["kind"].as_str().expect("a kind") {
            kind if OUTAGES.contains(&kind) => {
                let lengths = |line: &Json| {
                    let effects = list(&line["effects"]).iter();
                    let outages =
                        effects.flat_map(|effect| ["outage", "cut_off"].map(|key| number(&effect[key]["length_ns"])));
                    let gaps = faults(line).map(|fault| number(&fault["gap_ns"]));
                    outages.chain(gaps).chain([number(&line["other_outage"]["length_ns"])]).collect::<Vec<_>>()
                };
                all().flat_map(lengths).collect()
            }
            "errors" => {
                let points = self.points.values().filter(|lines| !self.is_past_max_throughput(&lines[0]));
                vec![points.filter_map(|lines| combined("errors", lines)).fold(0.0, f64::max)]
            }
            "overload" if number(&problem["size"]) <= 0.0 => return Err(format!("{problem}: no response is missing")),
            "overload" => {
                let behind = all().filter(|line| lacks_answers(line, 0.995));
                behind.map(|line| 1.0 - number(&line["completed_per_s"]) / number(&line["offered_per_s"])).collect()
            }
            _ => return Ok(()),
        };
        let is_stored = stored.iter().any(|&size| is_near(number(&problem["size"]), size));
        is_stored.then_some(()).ok_or_else(|| format!("its size is not stored: {problem}"))
    }
}

const OUTAGES: [&str; 4] = ["lasting_outage", "outage", "cut_off", "other_outage"];
/// The figures whose repetitions add up.
const SUMS: [&str; 2] = ["errors", "disagreements"];

/// Returns a figure over the repetitions of a point.
fn combined(metric: &str, lines: &[Json]) -> Option<f64> {
    let mut values: Vec<f64> = lines.iter().filter_map(|line| value(metric, line)).collect();
    values.sort_by(f64::total_cmp);
    let median = values.get(values.len() / 2)?.midpoint(values[(values.len() - 1) / 2]);
    Some(if SUMS.contains(&metric) { values.iter().sum() } else { median })
}

/// Returns whether an open loop got less than a share of its answers in the window.
fn lacks_answers(line: &Json, share: f64) -> bool {
    let due = number(&line["commands"]).max(number(&line["offered_per_s"]) * number(&line["window_ns"]) / 1e9);
    line["offered_per_s"].is_number()
        && number(&line["completed_per_s"]) * number(&line["window_ns"]) / 1e9 < share * due
}

/// Returns whether a log fell far behind its load, with nothing else to blame.
fn is_overloaded(line: &Json) -> bool {
    let has_excuse = faults(line).count() > 0 || line["availability"].is_number() || line["forks"].is_object();
    !has_excuse && !line["heights"].is_object() && lacks_answers(line, 0.7)
}

fn is_slow(line: &Json) -> bool {
    line["axes"]["turn"] == "4ms" || line["agreement"].is_object()
}

fn has_loss_or_violation(line: &Json) -> bool {
    let places = ["/agreement/disagreements", "/transactions/counts/anomalies", "/transactions/split"];
    let counts = places.iter().filter_map(|place| line.pointer(place)).chain(faults(line).map(|fault| &fault["lost"]));
    counts.map(number).any(|count| count > 0.0)
}

/// Returns a figure of a line; infinite for a time if nothing was answered.
fn value(metric: &str, line: &Json) -> Option<f64> {
    let is_void = line["completed_per_s"] == 0.0 || line["response_ns"]["count"] == 0;
    match metric {
        "throughput" => line["completed_per_s"].as_f64(),
        "errors" => line["errors"].as_f64(),
        "p50" | "p99" => line["response_ns"][metric].as_f64().or(is_void.then_some(f64::INFINITY)),
        "read-p50" | "read-p99" => line["operations"]["each"]["read"]["response_ns"][&metric["read-".len()..]].as_f64(),
        "staleness" => line["staleness_ns"]["p50"]
            .as_f64()
            .or((is_void && line.get("staleness_ns").is_some()).then_some(f64::INFINITY)),
        "no-service" => {
            let outages =
                line["effects"].as_array()?.iter().filter_map(|effect| effect["outage"]["length_ns"].as_f64());
            outages.chain(faults(line).filter_map(|fault| fault["gap_ns"].as_f64())).reduce(f64::max)
        }
        "p99-back" => {
            let of_fault = |(index, fault): (usize, &Json)| {
                let is_awaited = fault["gap_ns"].is_number() && line["effects"][index]["usual_p99_ns"].is_number();
                fault["p99_back_ns"].as_f64().or(is_awaited.then_some(f64::INFINITY))
            };
            line["faults"].as_array()?.iter().enumerate().filter_map(of_fault).reduce(f64::max)
        }
        "change" => {
            let changes = faults(line).filter(|it| ["add", "remove", "replace"].iter().any(|kind| it["kind"] == *kind));
            let begun = changes.filter(|fault| fault["gap_ns"].is_number());
            begun.map(|fault| fault["change_ns"].as_f64().unwrap_or(f64::INFINITY)).reduce(f64::max)
        }
        other => {
            let places = [
                ("cpu", "/cost/cpu_ns_per_command"),
                ("wire-bytes", "/cost/wire_bytes_per_command"),
                ("disagreements", "/agreement/disagreements"),
                ("double-spends", "/forks/double_spends"),
                ("heights", "/heights/per_s"),
                ("refused", "/transactions/per_user/refused"),
                ("stale-blocks", "/forks/stale_blocks"),
                ("stale-reads", "/quorum/stale_reads"),
                ("update-bytes", "/text/update_bytes"),
                ("rounds", "/epidemic/rounds_last/mean"),
                ("residue", "/epidemic/residue/mean"),
                ("traffic", "/epidemic/traffic/mean"),
                ("bytes-per-update", "/convergence/bytes/all/mean"),
                ("rounds-to-agree", "/convergence/rounds/mean"),
                ("first-detection", "/detection/first_detection/mean"),
                ("messages-per-period", "/detection/messages/mean"),
            ];
            let (_, place) =
                places.iter().find(|(name, _)| *name == other).unwrap_or_else(|| panic!("{other} is unknown"));
            line.pointer(place)
                .and_then(|value| value.as_f64().or((is_void && other != "heights").then_some(f64::INFINITY)))
        }
    }
}

fn faults(line: &Json) -> impl Iterator<Item = &Json> {
    list(&line["faults"]).iter()
}

fn list(value: &Json) -> &[Json] {
    value.as_array().map_or(&[], Vec::as_slice)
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

fn is_near(said: f64, stored: f64) -> bool {
    (said - stored).abs() <= 1e-9 * stored.abs()
}
