//! The error rates of whole runs with `run.repetitions = "auto"`, on injected samples.

use quorumbench_protocols::Prng;
use serde_json::json;

use super::*;
use crate::analysis::ratios::next_check;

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
    let figure = Figure::known("throughput");
    let mut windows = Windows { machine, prng: Prng::new(seed), count: 0, noise: 0.0, is_slow: false };
    let mut lines = vec![Vec::new(); speeds.len()];
    let mut order: Vec<usize> = (0..speeds.len()).collect();
    let circumstances = Circumstances { is_simulated: false, comparisons: speeds.len() * (speeds.len() - 1) / 2 };
    let mut rounds = MIN_ROUNDS;
    loop {
        for round in lines[0].len()..rounds {
            windows.prng.shuffle(&mut order);
            for &index in &order {
                lines[index].push(json!({"repetition": round, "completed_per_s": speeds[index] * windows.next()}));
            }
        }
        let estimates: Vec<Estimate> =
            lines.iter().map(|lines| Estimate::of_lines(figure, lines).expect("values")).collect();
        let pairs = (0..speeds.len()).flat_map(|other| (0..other).map(move |base| (base, other)));
        let compare = |(base, other): (usize, usize)| {
            (
                Difference::between(figure, [&estimates[base], &estimates[other]], circumstances),
                speeds[other] / speeds[base],
            )
        };
        let differences: Vec<_> = pairs.map(compare).collect();
        let worst = differences.iter().filter_map(|(difference, _)| difference.precision()).fold(0.0, f64::max);
        if worst <= 0.05 || rounds == MAX_ROUNDS {
            return differences;
        }
        rounds = next_check(rounds, worst, 0.05).min(MAX_ROUNDS);
    }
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
fn every_interval_has_a_verdict_in_numbers() {
    assert_eq!(Evidence::of(1.15, [1.08, 1.22]), Evidence::Differs);
    assert_eq!(Evidence::of(1.05, [0.8, 1.125]), Evidence::Same(0.25), "the far end counts");
    assert_eq!(Evidence::of(1.1, [0.9, 1.3]), Evidence::Noisy);
    assert!(matches!(Evidence::of(1.005, [1.004, 1.006]), Evidence::Same(share) if share < 0.01));
}

#[test]
fn repetitions_that_are_far_apart_differ_however_much_they_vary() {
    let figure = Figure::known("throughput");
    let evidence = |samples: [&[f64]; 2]| {
        let [base, other] = samples.map(|values| {
            let lines: Vec<_> = values.iter().map(|value| json!({"completed_per_s": value})).collect();
            Estimate::of_lines(figure, &lines).expect("values")
        });
        Difference::between(figure, [&base, &other], Circumstances { is_simulated: false, comparisons: 20 }).evidence
    };
    assert_eq!(evidence([&[1.0, 2.0, 3.0], &[6.0, 60.0, 600.0]]), Evidence::Differs);
    assert_eq!(evidence([&[1.0, 2.0, 3.0], &[5.0, 60.0, 600.0]]), Evidence::Noisy);
    assert_eq!(evidence([&[30.0, 90.0], &[1.0, 3.0]]), Evidence::Differs);
    assert_eq!(evidence([&[20.0, 90.0], &[1.0, 3.0]]), Evidence::Noisy);
}
