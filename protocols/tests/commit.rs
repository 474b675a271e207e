//! Atomic commit, one step at a time. `commit_search` tries every order.

use std::collections::VecDeque;

use quorumbench_protocols::Nanos;
use quorumbench_protocols::commit::{
    Bank, Call, Command, Coordinator, Decider, History, Members, Outcome, Part, Participant, Plan, Property, Reason,
    Reply, Rules, Scheme, Scope, Sequencing, Span, TxnId, Verdict, Work,
};

const TXN: TxnId = TxnId { owner: 7, number: 0 };

/// Three banks that carry out commands in the order of their sending.
#[derive(Default)]
struct Cluster {
    banks: [Bank; 3],
    history: History,
    commands: Vec<Command>,
}

impl Cluster {
    /// Runs a transaction whose coordinator dies after `steps` commands.
    fn run(&mut self, rules: Rules, plan: Plan, steps: usize) -> Coordinator {
        let mut out = Vec::new();
        let mut coordinator = Coordinator::begin(rules, Sequencing::default(), plan, Nanos::ZERO, &mut out);
        self.drive(&mut coordinator, out, steps);
        coordinator.verdict().into_iter().for_each(|verdict| self.history.on_verdict(TXN, verdict));
        coordinator
    }

    /// Runs a recovery that dies after `steps` commands, if anything is undecided.
    fn recover(&mut self, rules: Rules, steps: usize) {
        let mut out = Vec::new();
        let row = self.banks.iter().flat_map(Bank::rows).next();
        let scope = self.banks.iter().flat_map(Bank::undecided).next();
        let mut coordinator = match (row, scope) {
            (Some((_, row)), _) => Coordinator::resume(rules, Sequencing::default(), row, &mut out),
            (_, Some((_, scope))) => Coordinator::recover(rules, scope, &mut out),
            _ => return,
        };
        self.drive(&mut coordinator, out, steps);
    }

    fn drive(&mut self, coordinator: &mut Coordinator, mut out: Vec<(Participant, Command)>, steps: usize) {
        let mut queue = VecDeque::new();
        for _ in 0..steps {
            queue.extend(out.drain(..));
            let Some((to, command)) = queue.pop_front() else { return };
            let call = Call { txn: TXN, settled: 0, command };
            let reply = self.banks[usize::from(to)].apply(&call);
            self.history.on_call(to, &call, reply, Span::default());
            self.commands.push(command);
            coordinator.on_reply(to, reply, &mut out);
        }
    }
}

fn plan(changes: &[i32]) -> Plan {
    Plan { parts: (0..).zip(changes.iter().map(|&change| Part::one(0, change))).collect(), rolls_back: false }
}

fn xa() -> Rules {
    Rules { work: Work::Before, ..Rules::of(Scheme::TwoPhase) }
}

fn scope() -> Scope {
    Scope { members: Members::NONE.with(0), decider: 0, began_ns: 0 }
}

fn call(number: u64, command: Command) -> Call {
    Call { txn: TxnId { number, ..TXN }, settled: 0, command }
}

#[test]
fn each_scheme_sends_the_messages_of_its_arithmetic() {
    let all = Scheme::ALL.iter().map(|&scheme| Rules::of(scheme)).chain([xa()]);
    for (rules, with_three) in all.zip([6, 14, 18, 12, 14, 10, 10, 12, 8, 20]) {
        assert_eq!(rules.costs(Sequencing::default(), 3).messages(), with_three);
        for changes in [&[1][..], &[-1, 1], &[-2, 1, 1]] {
            let mut cluster = Cluster::default();
            let coordinator = cluster.run(rules, plan(changes), usize::MAX);
            assert!(coordinator.is_settled() && coordinator.verdict() == Some(Verdict::Committed));
            assert_eq!(
                2 * cluster.commands.len() as u32,
                rules.costs(Sequencing::default(), changes.len() as u32).messages(),
                "{rules:?}"
            );
        }
    }
}

#[test]
fn a_coordinator_and_its_successor_may_die_at_every_step() {
    let at_first = Rules { decider: Decider::First, ..Rules::of(Scheme::TwoPhase) };
    let usual = [
        (Scheme::ThreePhase, 6),
        (Scheme::Implicit, 3),
        (Scheme::Tcc, 4),
        (Scheme::Saga, 1),
        (Scheme::Outbox, 1),
        (Scheme::HalfMessage, 2),
        (Scheme::Notify, 1),
    ];
    let usual = usual.map(|(scheme, commit_point)| (Rules::of(scheme), commit_point));
    // The command that commits: the decision record, the last prepare, a saga's row, or the debit of a message.
    for (rules, commit_point) in [(at_first, 4), (xa(), 7)].into_iter().chain(usual) {
        for (first, second) in (0..=10).flat_map(|first| (0..=6).map(move |second| (first, second))) {
            let mut cluster = Cluster { history: History::of(rules.scheme), ..Cluster::default() };
            cluster.run(rules, plan(&[-2, 1, 1]), first);
            cluster.recover(rules, second);
            cluster.recover(rules, usize::MAX);
            let expected = if first >= commit_point { [-2, 1, 1] } else { [0; 3] };
            assert_eq!(cluster.banks.each_ref().map(Bank::surplus), expected, "{rules:?} after {first}");
            assert_eq!(cluster.history.check_banks(&cluster.banks).and(cluster.history.check_termination()), Ok(()));
        }
    }
}

#[test]
fn xa_needs_no_decision_for_readers_or_a_single_branch() {
    for (changes, last, commands) in [(&[0, 0][..], Command::Prepare, 4), (&[1], Command::CommitOnePhase, 2)] {
        let mut cluster = Cluster::default();
        assert_eq!(cluster.run(xa(), plan(changes), usize::MAX).verdict(), Some(Verdict::Committed));
        assert_eq!((cluster.commands.last(), cluster.commands.len()), (Some(&last), commands));
    }
}

#[test]
fn an_overdraft_aborts_everywhere_except_with_the_baseline() {
    for &scheme in Scheme::ALL {
        let mut cluster = Cluster::default();
        let changes = if scheme.has_messages() { [-2_000_000, 2_000_000] } else { [2_000_000, -2_000_000] };
        let coordinator = cluster.run(Rules::of(scheme), plan(&changes), usize::MAX);
        assert_eq!(coordinator.verdict(), Some(Verdict::Aborted(Reason::Funds)));
        assert_eq!([coordinator.is_split(), cluster.banks[0].surplus() > 0], [scheme == Scheme::None; 2]);
    }
}

#[test]
fn a_settled_transaction_is_forgotten_and_cannot_come_back() {
    let mut bank = Bank::default();
    let work = Command::WorkAndPrepare(Part::one(0, 1), scope());
    for number in 0..100 {
        for command in [work, Command::Decide(Outcome::Commit), Command::Finish(Outcome::Commit)] {
            bank.apply(&Call { settled: number, ..call(number, command) });
        }
    }
    for late in [work, Command::Bar, Command::Decide(Outcome::Abort)] {
        assert_eq!(bank.apply(&call(5, late)), Reply::Forgotten);
    }
    assert_eq!((bank.records(), bank.surplus()), (2, 100));
}

#[test]
fn a_reader_ordered_before_a_writer_that_had_ended_is_not_strictly_serializable() {
    for (read_from_ns, violated) in [(20, None), (21, Some(Property::Serializability))] {
        let mut history = History::default();
        let mut bank = Bank::default();
        for (number, part, from_ns) in [(0, Part::one(0, 0), read_from_ns), (1, Part::one(0, -1).and(1, 1), 10)] {
            let call = call(number, Command::Apply(part));
            history.on_call(0, &call, bank.apply(&call), Span { from_ns, until_ns: from_ns + 10 });
        }
        assert_eq!(history.check(0).err().map(|violation| violation.property), violated);
    }
}

#[test]
fn a_needless_abort_breaks_ac4_and_a_branch_left_open_ac5() {
    let mut prepared = History::default();
    let work = call(0, Command::WorkAndPrepare(Part::one(0, 0), scope()));
    prepared.on_call(0, &work, Bank::default().apply(&work), Span::default());
    assert!(prepared.check(0).is_ok() && prepared.check_termination().is_err());
    let mut aborted = prepared.clone();
    aborted.on_verdict(TXN, Verdict::Aborted(Reason::Conflict));
    prepared.on_settled(TXN);
    let found = [aborted, prepared].map(|history| history.check(0).expect_err("a violation").property);
    assert_eq!(found, [Property::NonTriviality, Property::Termination]);
}

#[test]
fn an_empty_rollback_a_late_try_and_a_second_confirm_change_nothing() {
    let mut bank = Bank::default();
    let [cancel, confirm] = [Outcome::Abort, Outcome::Commit].map(Command::Finish);
    let debit = Command::Try(Part::one(0, -5), scope());
    let replies = [cancel, debit, confirm].map(|command| bank.apply(&call(0, command)));
    assert_eq!(replies, [Reply::Finished(Outcome::Abort), Reply::Refused(Reason::Barred), replies[0]]);
    for command in [debit, debit, confirm, confirm, debit, cancel] {
        bank.apply(&call(1, command));
    }
    assert_eq!((bank.surplus(), bank.reserved(), bank.undecided().count()), (-5, 0, 0));
}

#[test]
fn others_may_use_what_a_try_has_not_reserved() {
    let mut bank = Bank::default();
    bank.apply(&call(0, Command::Try(Part::one(0, -600_000), scope())));
    let replies = [(1, -400_001), (2, -400_000)]
        .map(|(number, change)| bank.apply(&call(number, Command::Apply(Part::one(0, change)))));
    assert_eq!(replies, [Reply::Refused(Reason::Funds), Reply::Applied(Bank::OPENING_BALANCE)]);
    bank.apply(&call(0, Command::Finish(Outcome::Commit)));
    assert_eq!(bank.balance(0), 0);
}

#[test]
fn a_compensation_keeps_the_changes_of_others() {
    let mut bank = Bank::default();
    let (own, other) = (Part::one(0, -5), Part::one(0, 100));
    let calls =
        [(0, Command::Apply(own)), (1, Command::Apply(other)), (0, Command::Undo(own)), (0, Command::Undo(own))];
    let replies = calls.map(|(number, command)| bank.apply(&call(number, command)));
    assert_eq!((&replies[2..], bank.surplus()), (&[Reply::Undone(true), Reply::Undone(false)][..], 100));
}

#[test]
fn a_missing_delivery_is_a_violation_unless_it_was_given_up() {
    let mut cluster = Cluster { history: History::of(Scheme::Notify), ..Cluster::default() };
    let mut coordinator = cluster.run(Rules::of(Scheme::Notify), plan(&[-2, 1, 1]), 2);
    let mut out = Vec::new();
    coordinator.give_up(2, &mut out);
    cluster.drive(&mut coordinator, out, usize::MAX);
    assert_eq!(cluster.history.check_banks(&cluster.banks).map_err(|it| it.property), Err(Property::Delivery));
    cluster.history.on_given_up(TXN, 2);
    assert!(coordinator.is_settled() && cluster.history.check_banks(&cluster.banks).is_ok());
}
