//! The rule of evidence, and the error rates of whole runs on injected samples.

use quorumbench_protocols::Prng;
use serde_json::json;

use super::*;
use crate::estimate::Estimate;
use crate::ratios::next_check;

/// The speed of a machine from one window to the next, as a logarithm.
#[derive(Clone, Copy, Debug)]
enum Machine {
    /// Windows vary by a fifth, and neighbours are correlated by a half.
    Noisy,
    /// Besides less of that noise, the machine flips between two speeds a factor of two apart.
    TwoSpeeds,
    /// Besides the noise, it loses half of its speed in 400 windows.
    Drifting,
}

const MACHINES: [Machine; 3] = [Machine::Noisy, Machine::TwoSpeeds, Machine::Drifting];
const RUNS: u64 = 200;
const MAX_ROUNDS: usize = 150;

struct Windows {
    machine: Machine,
    prng: Prng,
    count: u32,
    noise: f64,
    is_slow: bool,
}

impl Windows {
    fn uniform(&mut self) -> f64 {
        (self.prng.next_u64() >> 11) as f64 / (1_u64 << 53) as f64
    }

    fn next(&mut self) -> f64 {
        let normal = (0..12).map(|_| self.uniform()).sum::<f64>() - 6.0;
        self.noise = 0.5 * self.noise + 0.75_f64.sqrt() * normal;
        self.is_slow ^= self.uniform() < 0.03;
        self.count += 1;
        let log = match self.machine {
            Machine::Noisy => 0.2 * self.noise,
            Machine::TwoSpeeds => 0.1 * self.noise - if self.is_slow { 0.7 } else { 0.0 },
            Machine::Drifting => 0.2 * self.noise - 0.7 * f64::from(self.count) / 400.0,
        };
        log.exp()
    }
}

/// Measures candidates of these speeds in shuffled rounds until all ratios are known to 5 %, and returns each pair's, with the
/// true ratio.
fn run(machine: Machine, seed: u64, speeds: &[f64]) -> Vec<(Difference, f64)> {
    let metric = Metric::known("throughput");
    let mut windows = Windows { machine, prng: Prng::new(seed), count: 0, noise: 0.0, is_slow: false };
    let mut lines = vec![Vec::new(); speeds.len()];
    let mut order: Vec<usize> = (0..speeds.len()).collect();
    let circumstances = circumstances(Chance::Independent, speeds.len() * (speeds.len() - 1) / 2);
    let mut rounds = MIN_ROUNDS;
    loop {
        for round in lines[0].len()..rounds {
            windows.prng.shuffle(&mut order);
            for &index in &order {
                lines[index].push(json!({"repetition": round, "completed_per_s": speeds[index] * windows.next()}));
            }
        }
        let estimates: Vec<Estimate> =
            lines.iter().map(|lines| Estimate::of_lines(metric, lines).expect("values")).collect();
        let pairs = (0..speeds.len()).flat_map(|other| (0..other).map(move |base| (base, other)));
        let compare = |(base, other): (usize, usize)| {
            (
                Difference::between(metric, [&estimates[base], &estimates[other]], circumstances),
                speeds[other] / speeds[base],
            )
        };
        let differences: Vec<_> = pairs.map(compare).collect();
        let worst = differences.iter().filter_map(|(difference, _)| difference.precision).fold(0.0, f64::max);
        if worst <= 0.05 || rounds == MAX_ROUNDS {
            return differences;
        }
        rounds = next_check(rounds, worst, 0.05).min(MAX_ROUNDS);
    }
}

const fn circumstances(chance: Chance, comparisons: usize) -> Circumstances {
    Circumstances { chance, comparisons, min_difference: MIN_DIFFERENCE }
}

/// Compares two samples of a metric, in an answer with twenty comparisons.
fn evidence(name: &str, samples: [&[f64]; 2], chance: Chance) -> Evidence {
    let metric = Metric::known(name);
    let [base, other] = samples.map(|values| Estimate {
        rounds: (0..values.len() as u64).collect(),
        ..Estimate::of(metric, values.to_vec()).expect("values")
    });
    Difference::between(metric, [&base, &other], circumstances(chance, 20)).evidence
}

/// Returns the percentage of runs in which any comparison is as `is_counted` says.
fn percent_of_runs(machine: Machine, speeds: &[f64], is_counted: fn(&(Difference, f64)) -> bool) -> u64 {
    (0..RUNS).filter(|&seed| run(machine, seed, speeds).iter().any(is_counted)).count() as u64 * 100 / RUNS
}

fn differs((difference, _): &(Difference, f64)) -> bool {
    difference.evidence == Evidence::Differs
}

/// The nominal rate is 5 %. Of 200 runs, chance moves it by up to 3.
const MAX_ERROR_PERCENT: u64 = 8;

#[test]
fn a_copy_is_seldom_called_different() {
    for machine in MACHINES {
        let percent = percent_of_runs(machine, &[1.0, 1.0], differs);
        assert!(percent <= MAX_ERROR_PERCENT, "{machine:?}: {percent} %");
    }
}

#[test]
fn a_copy_with_15_percent_less_throughput_is_found() {
    for machine in MACHINES {
        let percent = percent_of_runs(machine, &[1.0, 0.85], differs);
        assert!(percent >= 97, "{machine:?}: {percent} %");
    }
}

#[test]
fn the_error_rate_holds_for_all_intervals_of_an_answer_together() {
    let misses = |(difference, truth): &(Difference, f64)| {
        let [low, high] = difference.interval.expect("an interval");
        !(low..=high).contains(truth)
    };
    for machine in MACHINES {
        let percent = percent_of_runs(machine, &[1.0, 1.0, 1.0, 0.85], misses);
        assert!(percent <= MAX_ERROR_PERCENT, "{machine:?}: {percent} %");
    }
}

#[test]
fn a_copy_is_seldom_called_different_after_a_few_repetitions() {
    for repetitions in 1..10 {
        let is_different = |&seed: &u64| {
            let mut windows =
                Windows { machine: Machine::Noisy, prng: Prng::new(seed), count: 0, noise: 0.0, is_slow: false };
            let (base, other): (Vec<f64>, Vec<f64>) =
                (0..repetitions).map(|_| (windows.next(), windows.next())).unzip();
            evidence("p50", [&base, &other], Chance::Independent) == Evidence::Differs
        };
        let percent = (0..RUNS).filter(is_different).count() as u64 * 100 / RUNS;
        assert!(percent <= MAX_ERROR_PERCENT, "{repetitions}: {percent} %");
    }
}

#[test]
fn every_interval_has_a_verdict_in_numbers() {
    let verdict = |ratio, interval| Evidence::of(ratio, interval, MIN_DIFFERENCE);
    assert_eq!(verdict(1.15, [1.08, 1.22]), Evidence::Differs);
    assert_eq!(verdict(1.05, [0.96, 1.125]), Evidence::Same(0.125), "the far end counts");
    assert_eq!(verdict(1.1, [0.9, 1.3]), Evidence::Noisy);
    assert!(matches!(verdict(1.03, [1.02, 1.04]), Evidence::Same(share) if share < 0.05));
}

#[test]
fn repetitions_that_agree_never_take_a_verdict_away() {
    let mut prng = Prng::new(1);
    for (chance, least) in [(Chance::Shared, 1.06), (Chance::Election, 2.1), (Chance::Independent, 2.1)] {
        for _ in 0..200 {
            // The tail is heavy, so that Student's interval includes 1.
            let other: Vec<f64> = (0..12).map(|_| least * 3_f64.powi(prng.below(5) as i32)).collect();
            for count in 1..=other.len() {
                let verdict = evidence("p99", [&[1.0; 12][..count], &other[..count]], chance);
                assert_eq!(verdict, Evidence::Differs, "{chance:?}: {:?}", &other[..count]);
            }
        }
    }
}

#[test]
fn seeds_that_each_agree_decide_although_their_ranges_overlap() {
    let samples: [&[f64]; 2] = [&[1.0, 5.0, 2.0], &[1.1, 9.0, 2.2]];
    assert_eq!(evidence("p99", samples, Chance::Shared), Evidence::Differs);
    assert_eq!(evidence("p99", samples, Chance::Independent), Evidence::Noisy);
}

#[test]
fn one_measured_repetition_shows_only_a_large_difference() {
    assert_eq!(evidence("p50", [&[4.8], &[80.9]], Chance::Independent), Evidence::Differs);
    assert_eq!(evidence("p50", [&[4.8], &[7.0]], Chance::Independent), Evidence::Noisy);
}

#[test]
fn shares_near_one_differ_by_their_failures() {
    assert_eq!(evidence("availability", [&[0.999], &[0.96]], Chance::Shared), Evidence::Differs);
    assert!(matches!(evidence("availability", [&[0.96], &[0.961]], Chance::Shared), Evidence::Same(_)));
}
