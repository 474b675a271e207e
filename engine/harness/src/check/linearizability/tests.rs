//! Tests with hand-made histories, histories of a real register, and a brute-force checker to agree with.

use quorumbench_protocols::Prng;

use super::*;
use crate::check::history::{Op, OperationOutcome};

fn bytes(value: u64) -> Bytes {
    value.to_string().into()
}

/// Parses a history with one operation per line: `client op key value invoke return result`, with `-` for none.
fn history(text: &str) -> History {
    let operation = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [client, op, key, value, invoke, returned, result] = words[..] else { panic!("{line}") };
        let optional = |word: &str| Some(word.to_owned()).filter(|word| word != "-");
        let ops = [("put", Op::Put), ("get", Op::Get), ("delete", Op::Delete)];
        let results =
            [("ok", OperationOutcome::Ok), ("fail", OperationOutcome::Fail), ("info", OperationOutcome::Info)];
        Operation {
            client: client.parse().expect("a number"),
            op: ops.iter().find(|(name, _)| *name == op).expect(op).1,
            key: key.to_owned().into(),
            value: optional(value).map(Bytes::from),
            invoke_ns: invoke.parse().expect("a time"),
            return_ns: optional(returned).map(|time| time.parse().expect("a time")),
            result: results.iter().find(|(name, _)| *name == result).expect(result).1,
        }
    };
    text.lines().map(str::trim).filter(|line| !line.is_empty()).map(operation).collect()
}

fn explained(text: &str) {
    let verdict = check(&history(text));
    assert!(verdict.is_linearizable(), "{verdict}");
}

/// Asserts that no order explains `text`, and that the verdict shows the operation that returns at `returned`.
fn refused(text: &str, returned: u64) {
    match check(&history(text)) {
        Verdict::Violation { operations, .. } => {
            assert!(operations.iter().any(|each| each.return_ns == Some(returned)), "{operations:?}");
        }
        verdict => panic!("{verdict}: {text}"),
    }
}

#[test]
fn sequential_histories_are_linearizable() {
    explained("");
    explained("0 get a - 1 2 ok");
    explained("0 put a x 1 2 ok\n 0 get a x 3 4 ok\n 0 delete a - 5 6 ok\n 0 get a - 7 8 ok");
    explained("0 put a x 1 2 ok\n 0 put b y 3 4 ok\n 1 get a x 5 6 ok\n 1 get b y 7 8 ok");
}

#[test]
fn overlapping_operations_may_come_in_any_order() {
    explained("0 put a x 1 9 ok\n 1 get a - 2 3 ok\n 1 get a x 4 5 ok");
    explained("0 put a x 1 9 ok\n 1 put a y 1 9 ok\n 2 get a y 2 3 ok\n 2 get a x 4 5 ok");
    // Three puts, read in the reverse order of their invocations.
    let puts = "0 put a 1 1 20 ok\n 1 put a 2 2 20 ok\n 2 put a 3 3 20 ok\n";
    explained(&format!("{puts} 3 get a 3 4 5 ok\n 3 get a 2 6 7 ok\n 3 get a 1 8 9 ok"));
    // Operations that touch overlap: a timestamp stands for any moment within its nanosecond.
    explained("0 put a x 1 5 ok\n 1 get a - 5 6 ok");
    explained("0 put a x 1 9 ok\n 1 delete a - 1 9 ok\n 2 get a x 10 11 ok");
    explained("0 put a x 1 9 ok\n 1 delete a - 1 9 ok\n 2 get a - 10 11 ok");
}

#[test]
fn a_stale_read_is_refused() {
    refused("0 put a x 1 2 ok\n 0 put a y 3 4 ok\n 1 get a x 5 6 ok", 6);
    refused("0 put a x 1 2 ok\n 1 get a - 3 4 ok", 4);
    // Sequentially consistent, and yet not linearizable: the new value was seen before the old one.
    refused("0 put a x 1 9 ok\n 1 get a x 2 3 ok\n 2 get a - 4 5 ok", 5);
}

#[test]
fn a_lost_update_is_refused() {
    refused("0 put a x 1 2 ok\n 1 put a y 3 4 ok\n 0 get a y 5 6 ok\n 1 get a x 7 8 ok", 8);
    refused("0 put a x 1 2 ok\n 0 get a - 3 4 ok\n 0 get a - 5 6 ok", 4);
}

#[test]
fn a_read_of_what_was_never_written_is_refused() {
    refused("0 put a x 1 2 ok\n 1 get a z 1 4 ok", 4);
    refused("0 put b z 1 2 ok\n 1 get a z 3 4 ok", 4);
}

#[test]
fn a_read_from_the_future_is_refused() {
    refused("1 get a x 1 2 ok\n 0 put a x 3 4 ok", 2);
    refused("1 get a x 1 2 ok\n 0 put a x 3 - info", 2);
}

#[test]
fn a_put_that_is_applied_twice_is_refused() {
    // x comes back after y replaced it, and no client wrote it again.
    refused("0 put a x 1 2 ok\n 1 put a y 3 4 ok\n 2 get a y 5 6 ok\n 2 get a x 7 8 ok", 8);
    refused("0 put a x 1 - info\n 2 get a x 3 4 ok\n 1 put a y 5 6 ok\n 2 get a y 7 8 ok\n 2 get a x 9 10 ok", 10);
    explained("0 put a x 1 - info\n 0 put a x 2 - info\n 2 get a x 3 4 ok\n 1 put a y 5 6 ok\n 2 get a x 7 8 ok");
}

#[test]
fn deletes_are_ordered_like_puts() {
    refused("0 put a x 1 2 ok\n 0 delete a - 3 4 ok\n 1 get a x 5 6 ok", 6);
    refused("0 put a x 1 9 ok\n 1 delete a - 1 9 ok\n 2 get a x 10 11 ok\n 2 get a - 12 13 ok", 13);
    refused("0 delete a - 1 2 ok\n 0 put a x 3 4 ok\n 1 get a - 5 6 ok", 6);
    explained("0 put a x 1 2 ok\n 1 delete a - 3 - info\n 2 get a x 4 5 ok\n 2 get a - 60 70 ok");
    refused("0 put a x 1 2 ok\n 1 delete a - 3 4 fail\n 2 get a - 60 70 ok", 70);
}

#[test]
fn a_pending_operation_takes_effect_late_or_never() {
    explained("0 put a x 1 - info\n 1 get a - 100 101 ok\n 1 get a x 102 103 ok");
    explained("0 put a x 1 - info\n 1 get a - 100 101 ok\n 1 get a - 102 103 ok");
    explained("0 put a x 1 2 info\n 1 get a - 100 101 ok\n 1 get a x 102 103 ok");
    refused("0 put a x 1 - info\n 1 get a x 100 101 ok\n 1 get a - 102 103 ok", 103);
    explained("0 get a - 1 - info\n 1 get a - 100 101 ok");
}

#[test]
fn a_failed_write_is_never_read() {
    explained("0 put a x 1 2 fail\n 1 get a - 3 4 ok");
    refused("0 put a x 1 2 fail\n 1 get a x 3 4 ok", 4);
    explained("0 put a x 1 2 fail\n 1 put a x 1 - info\n 1 get a x 3 4 ok");
}

#[test]
fn the_key_to_blame_is_named_and_the_message_reads_well() {
    let text = "0 put a x 1 2 ok\n 0 put b y 3 4 ok\n 1 get a x 5 6 ok\n 1 get b - 7 8 ok";
    let said = check(&history(text)).to_string();
    let expected = r#"not linearizable: key "b". The longest order found ends with
  {"client":0,"op":"put","key":"b","value":"y","invoke_ns":3,"return_ns":4,"result":"ok"}
and the key is then "y". One of these must come next, but none leads to a valid order:
  {"client":1,"op":"get","key":"b","value":null,"invoke_ns":7,"return_ns":8,"result":"ok"}
"#;
    assert_eq!(said, expected);
}

/// Parameters of a random history of a real register. Operations begin at random, take effect at a moment, and return later.
/// Some are never answered, whether they took effect or not; some fail.
struct Shape {
    clients: u32,
    operations: usize,
    keys: u64,
    values: u64,
    /// Inverse of the share of operations that are never answered.
    pending: u64,
}

/// Draws the history of one key on which each command has a value of its own. Every so many commands, a failover leaves all open
/// writes without a response, and their clients send them again. Those take effect before the failover, after it, or never.
fn with_failovers(clients: u32, commands: u64, per_failover: u64, prng: &mut Prng) -> Vec<Operation> {
    let mut moments = Vec::new();
    let mut free_at = vec![0; clients as usize];
    let period_ns = 70 * per_failover.div_ceil(clients.into());
    for command in 0..commands {
        let client = (command % u64::from(clients)) as u32;
        let value = (prng.below(2) == 0).then(|| bytes(command));
        loop {
            let invoke_ns = free_at[client as usize] + prng.below(20);
            let (effect_ns, failover_ns) = (invoke_ns + prng.below(60), (invoke_ns / period_ns + 1) * period_ns);
            let return_ns = Some(effect_ns + prng.below(60)).filter(|&ns| ns < failover_ns);
            let op = if value.is_some() { Op::Put } else { Op::Get };
            let result = if return_ns.is_some() { OperationOutcome::Ok } else { OperationOutcome::Info };
            let operation = Operation { client, op, key: bytes(0), value: value.clone(), invoke_ns, return_ns, result };
            let late_ns = (prng.below(3) == 0).then(|| failover_ns + prng.below(200));
            moments.push((Some(effect_ns).filter(|&ns| ns < failover_ns).or(late_ns), operation));
            free_at[client as usize] = return_ns.map_or(failover_ns, |ns| ns + 1);
            if return_ns.is_some() {
                break;
            }
        }
    }
    moments.sort_by_key(|&(effect_ns, _)| effect_ns);
    let mut held = None;
    let apply = |(effect_ns, mut operation): (Option<u64>, Operation)| {
        match (operation.op, operation.result) {
            (Op::Get, OperationOutcome::Ok) => operation.value.clone_from(&held),
            (Op::Put, _) if effect_ns.is_some() => held.clone_from(&operation.value),
            _ => {}
        }
        operation
    };
    moments.into_iter().map(apply).collect()
}

/// Decides one key by the search alone, with each operation as an item.
fn searched(operations: &[Operation]) -> Verdict {
    let key = KeyHistory::new(&Vec::from_iter(operations));
    let mut report = check_within(&History::new(), Limits::default());
    let Some(zones) = zones::of(&key.accesses) else {
        return Verdict::Violation { key: bytes(0), before: Vec::new(), holds: None, operations: Vec::new() };
    };
    report.search(&bytes(0), &Register::new(&key, &zones, &|_| Part::Operations), Limits::default()).0
}

#[test]
fn zones_agree_with_the_search_on_damaged_histories_with_unanswered_and_resent_writes() {
    let mut counts = [0; 3];
    for seed in 0..3000 {
        let prng = &mut Prng::new(seed);
        let mut operations = with_failovers(2 + prng.below(4) as u32, 30, 8 + prng.below(60), prng);
        for _ in 0..prng.below(3) {
            let [at, other] = [0; 2].map(|_| prng.below(operations.len() as u64) as usize);
            let near = operations[(at + other % 5).saturating_sub(2).min(operations.len() - 1)].value.clone();
            if operations[at].op == Op::Get && operations[at].result == OperationOutcome::Ok {
                operations[at].value = near;
            } else {
                damage(&mut operations, prng);
            }
        }
        let report = check_within(&operations.iter().cloned().collect(), Limits::default());
        let expected = searched(&operations);
        assert!(![&expected, &report.verdict].contains(&&Verdict::Unknown), "seed {seed}");
        assert_eq!(report.verdict.is_linearizable(), expected.is_linearizable(), "seed {seed}: {report}");
        counts[if expected.is_linearizable() { usize::from(report.steps > 0) } else { 2 }] += 1;
    }
    assert!(counts.iter().all(|&count| count > 30), "accepted by zones, accepted by a search, refused: {counts:?}");
}

#[test]
fn a_hot_key_needs_no_search() {
    let operations = with_failovers(128, 20_000, u64::MAX / 100, &mut Prng::new(1));
    let report = check_within(&operations.into_iter().collect(), Limits::default());
    assert!(report.verdict.is_linearizable() && report.steps == 0, "{report:?}");
}

#[test]
fn a_hot_key_is_decided_through_failovers() {
    for seed in 0..10 {
        let operations = with_failovers(128, 6000, 1500, &mut Prng::new(seed));
        let report = check_within(&operations.into_iter().collect(), Limits::default());
        assert!(report.verdict.is_linearizable() && report.steps < 1_000_000, "seed {seed}: {report:?}");
    }
}

fn sampled(shape: &Shape, prng: &mut Prng) -> History {
    let mut moments = Vec::new();
    let mut free_at = vec![0; shape.clients as usize];
    for _ in 0..shape.operations {
        let client = prng.below(free_at.len() as u64) as u32;
        let invoke = free_at[client as usize] + prng.below(20);
        let effect = invoke + prng.below(30);
        let returned = effect + prng.below(30);
        free_at[client as usize] = returned + 1;
        moments.push((effect, moments.len(), client, invoke, returned));
    }
    moments.sort_unstable();
    let mut registers = std::collections::BTreeMap::new();
    let mut history = History::new();
    for (_, _, client, invoke_ns, returned) in moments {
        let key = bytes(prng.below(shape.keys));
        let op = [Op::Put, Op::Put, Op::Get, Op::Get, Op::Get, Op::Delete][prng.below(6) as usize];
        let result = match prng.below(shape.pending) {
            0 => OperationOutcome::Info,
            1 => OperationOutcome::Fail,
            _ => OperationOutcome::Ok,
        };
        let happens = result == OperationOutcome::Ok || result == OperationOutcome::Info && prng.below(2) == 0;
        let mut value = Some(bytes(prng.below(shape.values))).filter(|_| op == Op::Put);
        match op {
            Op::Get if result == OperationOutcome::Ok => value = registers.get(&key).cloned().flatten(),
            Op::Put | Op::Delete if happens => drop(registers.insert(key.clone(), value.clone())),
            _ => {}
        }
        let return_ns = Some(returned).filter(|_| result != OperationOutcome::Info);
        history.push(Operation { client, op, key, value, invoke_ns, return_ns, result });
    }
    history.sort();
    history
}

/// Tries every order of one key's operations, straight from the definition, without a cache or shortcuts.
fn brute_force(operations: &[Operation]) -> bool {
    fn go(left: &[&Operation], held: Option<&Bytes>) -> bool {
        if left.iter().all(|each| each.result != OperationOutcome::Ok) {
            return true;
        }
        let returns = |each: &&Operation| if each.result == OperationOutcome::Ok { each.return_ns } else { None };
        let first_return = left.iter().filter_map(returns).min().unwrap_or(u64::MAX);
        left.iter().enumerate().filter(|(_, each)| each.invoke_ns <= first_return).any(|(index, next)| {
            let rest: Vec<_> = [&left[..index], &left[index + 1..]].concat();
            match next.op {
                Op::Get => next.value.as_ref() == held && go(&rest, held),
                Op::Put | Op::Delete => go(&rest, next.value.as_ref()),
            }
        })
    }
    let told = |each: &&Operation| {
        each.result != OperationOutcome::Fail && !(each.result == OperationOutcome::Info && each.op == Op::Get)
    };
    go(&operations.iter().filter(told).collect::<Vec<_>>(), None)
}

#[test]
fn histories_of_a_real_register_are_linearizable() {
    for seed in 0..400 {
        let mut prng = Prng::new(seed);
        let shape = Shape {
            clients: 1 + prng.below(6) as u32,
            operations: 200,
            keys: 1 + prng.below(4),
            values: 2 + prng.below(100),
            pending: 5 + prng.below(50),
        };
        let history = sampled(&shape, &mut prng);
        let verdict = check(&history);
        assert!(verdict.is_linearizable(), "seed {seed}: {verdict}");
    }
}

/// Changes one operation of one key's history: a get reads another value, a return comes earlier, or the operation is
/// removed.
fn damage(operations: &mut Vec<Operation>, prng: &mut Prng) {
    let at = prng.below(operations.len() as u64) as usize;
    let operation = &mut operations[at];
    match prng.below(3) {
        0 if operation.op == Op::Get && operation.result == OperationOutcome::Ok => {
            operation.value = [None, Some(bytes(0)), Some(bytes(1)), Some(bytes(9))][prng.below(4) as usize].clone();
        }
        1 => {
            let earlier = |returned| operation.invoke_ns + prng.below(returned - operation.invoke_ns + 1);
            operation.return_ns = operation.return_ns.map(earlier);
        }
        _ => drop(operations.remove(at)),
    }
}

#[test]
#[ignore = "long"]
fn agrees_with_brute_force_on_small_histories_that_are_damaged() {
    let (mut refused, mut accepted, mut searched) = (0, 0, 0);
    for seed in 0..30_000 {
        let mut prng = Prng::new(seed);
        let shape = Shape { clients: 4, operations: 7, keys: 1, values: 1 + prng.below(6), pending: 5 };
        let mut operations = sampled(&shape, &mut prng).operations().to_vec();
        (0..=prng.below(3)).for_each(|_| damage(&mut operations, &mut prng));
        let report = check_within(&operations.iter().cloned().collect(), Limits::default());
        let expected = brute_force(&operations);
        assert_eq!(report.verdict.is_linearizable(), expected, "seed {seed}: {report}\n{operations:#?}");
        *if expected { &mut accepted } else { &mut refused } += 1;
        searched += u32::from(!expected && report.steps > 0);
    }
    assert!(refused > 3000 && accepted > 3000, "the damage must sometimes matter: {refused}, {accepted}");
    assert!(searched > 0 && 10 * searched < refused, "of {refused} violations {searched} took a search");
}

/// Key `a` has many concurrent pairs of puts, read twice in the reverse order, and is linearizable; key `b` loses a write.
#[test]
fn a_key_that_is_hard_hides_no_other() {
    let hard = |puts: u64| {
        let put = |value| format!("{value} put a {value} 1 1000000 ok\n");
        let get = |value, at: u64| format!("99 get a {value} {} {} ok\n", at - 10 * value, at + 1 - 10 * value);
        (0..puts).flat_map(|value| [put(value), put(value), get(value, 1000), get(value, 2000)]).collect::<String>()
    };
    refused(&format!("{} 0 put b x 1 2 ok\n 1 get b - 3 4 ok", hard(18)), 4);
    // Only a search finds that neither write can be the last.
    let lost = "0 put b x 1 9 ok\n 1 delete b - 1 9 ok\n 2 get b x 10 11 ok\n 2 get b - 12 13 ok";
    let limits = Limits { steps: 1000, ..Limits::default() };
    let of_hard = check_within(&history(&hard(18)), limits);
    assert_eq!(of_hard.verdict, Verdict::Unknown, "{} steps", of_hard.steps);
    let report = check_within(&history(&format!("{} {lost}", hard(18))), limits);
    assert!(matches!(&report.verdict, Verdict::Violation { key, .. } if key == "b"), "{report}");
}

#[test]
fn one_wrong_read_in_a_long_history_is_found() {
    for seed in 0..50 {
        let mut prng = Prng::new(seed);
        let shape = Shape { clients: 5, operations: 1000, keys: 5, values: 1 << 40, pending: 50 };
        let history = sampled(&shape, &mut prng);
        let mut operations = history.operations().to_vec();
        let read = |each: &Operation| each.op == Op::Get && each.value.is_some();
        let at = operations.iter().rposition(read).expect("gets that found something");
        // The first value that this key ever had. Values are written once, so it cannot return.
        let first = operations.iter().find(|each| each.key == operations[at].key && read(each)).expect("one");
        let hidden_by = |each: &&Operation| {
            each.key == first.key
                && each.op == Op::Put
                && each.result == OperationOutcome::Ok
                && each.value != first.value
        };
        let hidden = operations
            .iter()
            .filter(hidden_by)
            .any(|each| first.return_ns < Some(each.invoke_ns) && each.return_ns < Some(operations[at].invoke_ns));
        assert!(hidden, "a thousand operations on five keys");
        operations[at].value = first.value.clone();
        let verdict = check(&operations.into_iter().collect());
        assert!(matches!(verdict, Verdict::Violation { .. }), "seed {seed}: {verdict}");
    }
}

#[test]
fn ten_thousand_operations_are_quick() {
    for (clients, keys) in [(16, 1000), (16, 100), (8, 10), (4, 1)] {
        let mut prng = Prng::new(u64::from(clients) + keys);
        let shape = Shape { clients, operations: 10_000, keys, values: 1 << 40, pending: 200 };
        let report = check_within(&sampled(&shape, &mut prng), Limits::default());
        assert!(report.verdict.is_linearizable(), "{}", report.verdict);
        assert!(report.states < 60_000 && report.steps < 2_000_000, "{clients} clients, {keys} keys: {report:?}");
    }
}

/// The known exponential case: many concurrent puts on one key, and a get that no order of them explains.
fn blow_up(puts: u64, copies: usize) -> History {
    let put = |value| format!("{value} put 0 {value} 1 100 ok\n").repeat(copies);
    let get = |value| format!("1000 get 0 {value} {} {} ok\n", 101 + 2 * value, 102 + 2 * value);
    history(&(0..puts).flat_map(|value| [put(value), get(value)]).collect::<String>())
}

#[test]
fn a_search_that_blows_up_is_unknown_and_names_the_limit_that_bounds_it() {
    for history in [blow_up(6, 2), blow_up(1000, 1)] {
        assert!(matches!(check(&history), Verdict::Violation { .. }));
    }
    let steps = Limits { steps: 100_000, ..Limits::default() };
    let report = check_within(&blow_up(40, 2), steps);
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(report.steps < 101_000, "{report:?}");
    let said = report.to_string();
    assert!(said.contains("key \"0\" (120 operations)") && said.contains("100000 steps (`Limits::steps`)"), "{said}");
    let memory = Limits { memory_bytes: 1 << 20, ..Limits::default() };
    let report = check_within(&blow_up(40, 2), memory);
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(report.states < (1 << 20) / 64, "{report:?}");
    assert!(report.to_string().contains("1048576 bytes of memory (`Limits::memory_bytes`)"), "{report}");
}
