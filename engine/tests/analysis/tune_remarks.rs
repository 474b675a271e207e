//! The remarks that `tune` adds to its best settings.

use crate::support::desk::Desk;

#[test]
#[ignore = "long unless optimised"]
fn tune_says_that_its_best_value_is_the_largest_that_it_tried() {
    let config = "name = 'x'
        tune = ['batch.commands']
        cluster.transport = 'sim'
        cost = { slot = '1ms', command = '100us' }
        batch.commands = [1, 4]
        run = { warmup = '100ms', duration = '500ms' }";
    let said = Desk::new(config).run(&["tune", "x.toml", "--goal", "max-throughput", "--slo", "p99<50ms"]);
    assert!(said.out.contains("batch.commands=4 is the largest value"), "{}", said.out);
}

#[test]
#[ignore = "long unless optimised"]
fn tune_names_a_cheaper_candidate_that_a_single_false_death_ruled_out() {
    let config = "name = 'x'
        tune = ['swim.period', 'swim.suspicion']
        cluster = { transport = 'sim', protocol = 'swim', nodes = 40 }
        swim = { period = ['200ms', '500ms', '1s'], suspicion = [2, 4, 8], trials = 20 }
        network = { loss = 0.05, delay = '2ms' }
        run.seed = 3428";
    let slo = "all-know-time-p99<8s,false-deaths<=0";
    let said = Desk::new(config).run(&["tune", "x.toml", "--goal", "min-traffic", "--slo", slo]);
    assert!(said.out.contains("swim.period=500ms swim.suspicion=8 is better"), "{}", said.out);
}
