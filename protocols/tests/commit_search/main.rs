//! Exhaustive checks of atomic commit with three participants.
//!
//! `cargo test --profile optimised -p quorumbench-protocols --features thorough,mutants --test commit_search` runs them.

#![allow(unreachable_pub)]

mod banks;
mod skeen;
mod two_phase;
mod world;

use quorumbench_protocols::commit::{Decider, Part, Plan, Property, Rules, Scheme, Sequencing, Termination, Work};

use self::banks::Banks;
use self::skeen::Skeen;
use self::world::{Faults, Found, System, search};

fn transfer() -> Plan {
    Plan { parts: vec![(1, Part::one(0, -3)), (0, Part::one(0, 1)), (2, Part::one(0, 2))], rolls_back: false }
}

/// The schemes that promise atomicity whatever happens.
fn safe_rules() -> [Rules; 3] {
    let plain = Rules::of(Scheme::TwoPhase);
    [plain, Rules::of(Scheme::Implicit), Rules { work: Work::Before, decider: Decider::First, ..plain }]
}

/// Transactions with the faults to try on them. All participants stay reachable.
fn cases() -> Vec<(&'static str, Vec<Plan>, Faults)> {
    let plan = |parts| Plan { parts, rolls_back: false };
    let local = plan(vec![(1, Part::one(0, -1).and(1, 1))]);
    let with_fee = plan(vec![(1, Part::one(0, -5).and(0, -1)), (2, Part::one(0, 6))]);
    let audit = plan(vec![(1, Part::one(0, 0)), (2, Part::one(0, 0))]);
    let partly_read = plan(vec![(1, Part::one(0, 0)), (2, Part::one(0, -1).and(1, 1))]);
    // A coordinator that may be slow for any time also stands for one that has died.
    let slow = Faults { is_asynchronous: true, refusals: 0, ..Faults::NONE };
    let worst = Faults { repeats: 1, ..slow };
    vec![
        ("one participant", vec![local], worst),
        ("two participants", vec![with_fee.clone()], worst),
        ("a read-only branch", vec![partly_read], slow),
        ("a transfer and an audit", vec![with_fee.clone(), audit], Faults { refusals: 0, ..Faults::NONE }),
        ("two transfers", vec![with_fee.clone(), with_fee], Faults { repeats: 1, refusals: 0, ..Faults::NONE }),
        ("three participants", vec![transfer()], slow),
        ("three and a crash", vec![transfer()], Faults { coordinator_crashes: 1, ..Faults::NONE }),
    ]
}

#[test]
fn two_phase_and_implicit_commit_are_safe_and_end_in_every_order() {
    for rules in safe_rules() {
        for (name, plans, faults) in cases() {
            let found = search(Banks::new(rules, plans), faults);
            println!("{} {} {}, {name}: {} states", rules.scheme, rules.work, rules.decider, found.states);
            assert!(
                found.violated.is_none() && found.blocked == 0 && found.unfinished.is_empty(),
                "{rules:?}, {name}: {found:?}"
            );
        }
    }
}

/// The schemes without locks in each of their variants, and two-phase commit with calls in turn.
fn variants() -> Vec<(Rules, Sequencing)> {
    let with = |set: fn(&mut Sequencing)| {
        let mut sequencing = Sequencing::default();
        set(&mut sequencing);
        sequencing
    };
    let at_first = |scheme| Rules { decider: Decider::First, ..Rules::of(scheme) };
    let plain = [Scheme::Tcc, Scheme::Saga, Scheme::Outbox, Scheme::HalfMessage, Scheme::Notify];
    let mut variants = Vec::from(plain.map(|scheme| (Rules::of(scheme), Sequencing::default())));
    variants.extend([
        (Rules::of(Scheme::TwoPhase), with(|calls| calls.serial = true)),
        (at_first(Scheme::Tcc), with(|calls| calls.serial = true)),
        (at_first(Scheme::Saga), with(|calls| calls.marks = true)),
        (Rules::of(Scheme::Saga), with(|calls| calls.handover = true)),
    ]);
    variants
}

/// Transfers that fit a row, with the faults to try on them.
fn transfers() -> Vec<(&'static str, Vec<Plan>, Faults)> {
    let from = |payer, payees: &[_], amount: i32| {
        let credits = payees.iter().map(|&payee| (payee, Part::one(0, amount)));
        let parts =
            std::iter::once((payer, Part::one(0, payees.iter().map(|_| -amount).sum()))).chain(credits).collect();
        Plan { parts, rolls_back: false }
    };
    let slow = Faults { is_asynchronous: true, ..Faults::NONE };
    let crash = Faults { coordinator_crashes: 1, ..Faults::NONE };
    vec![
        ("an overdraft", vec![from(1, &[2], 2_000_000)], slow),
        ("a repeated message", vec![from(0, &[2], 1)], Faults { repeats: 1, ..slow }),
        ("three participants", vec![from(1, &[2, 0], 1)], slow),
        ("a rollback", vec![Plan { rolls_back: true, ..from(0, &[1, 2], 1) }], Faults { refusals: 0, ..slow }),
        ("three and a crash", vec![from(2, &[0, 1], 1)], crash),
        ("funds for one of two", vec![from(1, &[2], 600_000); 2], Faults { refusals: 0, ..Faults::NONE }),
        ("two and a crash", vec![from(1, &[2], 1); 2], Faults { refusals: 0, ..crash }),
    ]
}

#[test]
fn tcc_sagas_and_messages_keep_their_promises_and_end_in_every_order() {
    for (rules, sequencing) in variants() {
        for (name, plans, faults) in transfers() {
            let found = search(Banks::new(rules, plans).sequenced(sequencing), faults);
            println!("{} {} {sequencing:?}, {name}: {} states", rules.scheme, rules.decider, found.states);
            assert!(found.violated.is_none() && found.unfinished.is_empty(), "{rules:?}, {name}: {found:?}");
        }
    }
}

#[test]
fn a_saga_is_compensated_whichever_step_fails() {
    let (_, plans, faults) = transfers().into_iter().find(|(name, ..)| *name == "a rollback").expect("a case");
    for (rules, mut sequencing) in variants().into_iter().filter(|(rules, _)| rules.scheme == Scheme::Saga) {
        for step in 0..2 {
            sequencing.failing_step = Some(step);
            let found = search(Banks::new(rules, plans.clone()).sequenced(sequencing), faults);
            assert!(found.violated.is_none() && found.unfinished.is_empty(), "{rules:?}, {sequencing:?}: {found:?}");
        }
    }
}

#[test]
fn three_phase_commit_aborts_work_that_fails_even_if_its_coordinator_dies() {
    let banks = Banks::new(Rules::of(Scheme::ThreePhase), vec![Plan { rolls_back: true, ..transfer() }]);
    let found = search(banks, Faults { coordinator_crashes: 1, ..Faults::NONE });
    assert!(found.violated.is_none() && found.blocked == 0, "{found:?}");
}

#[test]
fn the_baseline_is_not_atomic() {
    assert!(search(Banks::new(Rules::of(Scheme::None), vec![transfer()]), Faults::NONE).violated.is_some());
}

const COLUMNS: [(&str, Faults); 6] = [
    ("no fault", Faults::NONE),
    ("coordinator dies", Faults { coordinator_crashes: 1, ..Faults::NONE }),
    ("and a participant", Faults { coordinator_crashes: 1, participant_crashes: 1, ..Faults::NONE }),
    ("partition", Faults { partitions: 1, ..Faults::NONE }),
    ("a lost message", Faults { losses: 1, ..Faults::NONE }),
    ("two", Faults { losses: 2, ..Faults::NONE }),
];

fn row(name: &str, system: &impl System) -> String {
    let cells = COLUMNS.map(|(_, faults)| match search(system.clone(), faults) {
        Found { violated: Some(Property::Agreement | Property::Validity | Property::ReportedOutcome), .. } => {
            "**disagrees**"
        }
        Found { violated: Some(other), .. } => panic!("{name}, {faults:?}: {other}"),
        Found { blocked: 0, .. } => "ends",
        Found { .. } => "blocks",
    });
    format!("| {name} | {} |\n", cells.join(" | "))
}

/// With `UPDATE=1`, writes the table instead.
#[test]
fn the_page_says_who_blocks_and_who_disagrees() {
    let banks = |rules| Banks::new(rules, vec![transfer()]);
    let together = Rules::of(Scheme::ThreePhase);
    let table = String::from_iter([
        format!("| scheme | {} |\n|---|{}\n", COLUMNS.map(|(name, _)| name).join(" | "), "---|".repeat(COLUMNS.len())),
        row("`2pc`", &banks(Rules::of(Scheme::TwoPhase))),
        row("`implicit`", &banks(Rules::of(Scheme::Implicit))),
        row("`3pc`, `alone`", &banks(Rules { termination: Termination::Alone, ..together })),
        row("`3pc`, `together`", &banks(together)),
        row("Skeen's 3PC (a model)", &Skeen::default()),
    ]);
    let mark = "<!-- protocols/tests/commit_search -->\n";
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/protocols/transactions.md");
    let page = std::fs::read_to_string(path).expect("the page");
    let (before, rest) = page.split_once(mark).expect("the mark");
    let (shown, after) = rest.split_once("\n\n").expect("the table's end");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, format!("{before}{mark}{table}\n{after}")).expect("written");
    } else {
        assert_eq!(shown, table.trim_end(), "run this with UPDATE=1");
    }
}

#[cfg(feature = "mutants")]
#[test]
fn every_planted_bug_is_found_by_the_right_name() {
    use quorumbench_protocols::mutant::{Mutant, Switch};

    for &mutant in Mutant::ALL {
        let Some(scheme) = Scheme::named(mutant.protocol()) else { continue };
        let rules = Rules { mutant: Switch::on(mutant), ..Rules::of(scheme) };
        let cases = if scheme.has_locks() { cases() } else { transfers() };
        let found = cases.into_iter().find_map(|(_, plans, faults)| {
            let found = search(Banks::new(rules, plans), faults);
            // A coordinator can die in any round, so final states break several properties.
            found.violated.or(found.unfinished.into_iter().find(|property| mutant.breaks().contains(&property.name())))
        });
        let name = found.map_or("not found", Property::name);
        println!("{}: {name}", mutant.name());
        assert!(mutant.breaks().contains(&name), "{}: {name}", mutant.name());
    }
}
