//! The script of the GitHub action, against local repositories.

use std::fs;
use std::process::Command;

use quorumbench_testing::wait_until;

use crate::support::desk::{Desk, PROGRAM, Said, fails, whole};
use crate::support::repository::root;
use crate::systems::described::MOCK;

/// Shell functions for a project with a remote. Its benchmark prints the time in a file, which may be in a submodule.
const PROJECT: &str = r##"
set -e
export GIT_CONFIG_COUNT=3 GIT_CONFIG_KEY_0=protocol.file.allow GIT_CONFIG_VALUE_0=always GIT_CONFIG_KEY_1=user.name \
    GIT_CONFIG_VALUE_1=a GIT_CONFIG_KEY_2=user.email GIT_CONFIG_VALUE_2=a@localhost
export RUNNER_TEMP=$PWD GITHUB_STEP_SUMMARY=$PWD/summary PROGRAM=bench OPTIONS='--repetitions 6 --metric p99'
export BUILD='(echo "#!/bin/sh"; cat $(find . -name bench.in)) >bench; chmod +x bench'
commit() {
    echo "echo '{\"window_ns\": 1000000000, \"response_ns\": [$1, $1, $1]}'" >bench.in
    git add bench.in; git commit --quiet --allow-empty -m "$1"
}
night() {
    rm -rf "$RUNNER_TEMP/$1"; git clone --quiet --depth=1 --branch main "file://$RUNNER_TEMP/remote" "$RUNNER_TEMP/$1"
    (cd "$RUNNER_TEMP/$1"; MODE=nightly "$ACTION" >&2) && echo -n 0 || echo -n $?
}
git init --quiet --bare remote; git init --quiet --initial-branch main project; cd project; git remote add origin ../remote
"##;

fn in_project(desk: &Desk, script: &str) -> Said {
    let mut bash = Command::new("bash");
    bash.args(["-c", &format!("{PROJECT}{script}")]).current_dir(desk.path(""));
    Said::from(
        bash.env("QUORUMBENCH", PROGRAM).env("ACTION", root().join("scripts/action.sh")).output().expect("bash runs"),
    )
}

#[test]
#[ignore = "long"]
fn a_commit_whose_submodule_is_slower_fails_and_has_a_summary() {
    let script = r#"
        git init --quiet ../library; (cd ../library; commit 1000000)
        git submodule --quiet add "$PWD/../library"; git commit --quiet -m old
        (cd ../library; commit 2000000); git submodule --quiet update --remote; git commit --quiet -am new
        git clone --quiet . ../job; cd ../job; OPTIONS='--repetitions 8' "$ACTION""#;
    let mut last = None;
    // A comparison that other tests have disturbed fails nothing.
    wait_until("a comparison is not disturbed", || {
        let desk = Desk::new("");
        let said = in_project(&desk, script);
        !last.insert((desk, said)).1.out.contains("worse (doubtful)")
    });
    let (desk, said) = last.expect("a comparison");
    assert_eq!(said.code, Some(3), "{said:?}");
    // The second file is for the step that comments.
    for file in ["summary", "quorumbench-summary.md"] {
        assert!(fs::read_to_string(desk.path(file)).expect("a summary").contains("| worse"));
    }
}

#[test]
#[ignore = "long"]
fn nights_fail_from_a_slower_commit_until_it_is_accepted() {
    let desk = Desk::new("");
    let script = r#"
        for number in 1 2 3 4 5 6 7 8; do
            commit $((number < 6 ? 1000000 + number % 3 * 1000 : 100000000)); git push --quiet origin main
            [ $number != 6 ] || culprit=$(git rev-parse HEAD)
            [ $number != 8 ] || export ACCEPT=${culprit:0:7}
            night job
        done
        grep -q "is worse, since commit $culprit" ../summary; git -C ../remote show results:bench/history.html | grep -q Over.commits"#;
    let said = in_project(&desk, script);
    assert_eq!((said.code, said.out.as_str()), (Some(0), "00000330"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn two_jobs_that_push_at_once_keep_both_runs() {
    let desk = Desk::new("");
    // Each job has fetched the branch when it builds, and waits there for the other.
    let script = r"
        commit 1000000; git push --quiet origin main
        BUILD+='; touch ../ready-${PWD##*/}; until [ -e ../ready-a -a -e ../ready-b ]; do sleep 0.1; done'
        for round in 1 2; do rm -f ../ready-*; night a & night b; wait; done
        git -C ../remote ls-tree -r --name-only results | grep -c new/points.jsonl";
    let said = in_project(&desk, script);
    assert_eq!((said.code, said.out.as_str()), (Some(0), "00004\n"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_regression_fails_from_its_first_night_whatever_the_speed_of_the_runner() {
    let script = r#"
        export SPEED OPTIONS='--metric p50'
        for cost in 100 100 120 120 100 150 150 150 180; do
            SPEED=$((1000 + ++number % 3 * 700)); commit "'\$(($cost * SPEED))'"; git push --quiet origin main
            [ $number != 7 ] || OPTIONS+=" --accept $(git rev-parse HEAD~1)"
            night job
        done
        grep -q "the input accept: \"$(git rev-parse HEAD)\"" ../summary"#;
    let said = in_project(&Desk::new(""), script);
    assert_eq!((said.code, said.out.as_str()), (Some(0), "003303003"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_reference_that_no_longer_builds_fails_until_another_is_accepted() {
    let script = r"
        commit 1000; git push --quiet origin main; night job
        commit 1001; git push --quiet origin main; BUILD+='; grep -q 1001 bench'; night job
        ACCEPT=$(git rev-parse HEAD) night job
        ACCEPT=$'x\n::error::y' night job; grep -q 'no run has this commit' ../summary";
    let said = in_project(&Desk::new(""), script);
    assert_eq!((said.code, said.out.as_str()), (Some(0), "0102"), "{said:?}");
    assert!(!said.err.contains("\n::"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_night_without_its_reference_fails_with_an_error_although_it_is_slower() {
    let script = r"
        commit 1000; git push --quiet origin main; night job
        commit 9000; git push --quiet origin main; BUILD+='; grep -q 9000 bench'; night job
        grep -q 'the reference, .* cannot be measured' ../summary";
    let said = in_project(&Desk::new(""), script);
    assert_eq!((said.code, said.out.as_str()), (Some(0), "01"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_build_that_fails_now_and_then_is_blamed_and_never_offered_for_acceptance() {
    // Each build fails once if a file names it, and so passes a second measurement.
    let script = r#"
        for build in old new; do
            commit 1000; echo "[ ! -e $RUNNER_TEMP/$build ] || { rm $RUNNER_TEMP/$build; . $RUNNER_TEMP/how; }" >>bench.in
            git commit --quiet -am $build; git push --quiet origin main
            [ $build = new ] || night job
        done
        for how in 'exit 134' 'echo window_ns \"window_ns'; do
            echo "$how" >../how; touch ../new; : >../summary; night job
            grep -q "this commit, $(git rev-parse HEAD), failed" ../summary; [ "$(grep -c accept ../summary)" = 0 ]
        done
        touch ../old; night job; grep -q "the reference, .* accept: \"$(git rev-parse HEAD)" ../summary"#;
    let said = in_project(&Desk::new(""), script);
    assert_eq!((said.code, said.out.as_str()), (Some(0), "0111"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn accepting_a_commit_between_two_nights_accepts_the_later_night_and_no_more() {
    let script = r#"
        export OPTIONS='--metric p50 --repetitions 10'
        commit 1000; git push --quiet origin main; night job
        commit 2000; culprit=$(git rev-parse --short HEAD); commit 2001; git push --quiet origin main
        export ACCEPT=$culprit; night job
        commit 3000; git push --quiet origin main; night job
        grep -q "measured against commit $(git rev-parse HEAD~1)" ../summary"#;
    let said = in_project(&Desk::new(""), script);
    assert_eq!((said.code, said.out.as_str()), (Some(0), "003"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn the_base_gets_a_submodule_whose_remote_is_closed_from_the_checkout() {
    let script = r#"
        git init --quiet ../library; (cd ../library; commit 1000000)
        git submodule --quiet add "$PWD/../library" 'a library'; git commit --quiet -m old
        git commit --quiet --allow-empty -m new; git clone --quiet --recurse-submodules . ../job; rm -rf ../library
        cd ../job; BUILD="cp 'a library/bench.in' .; rm 'a library/bench.in'; $BUILD" "$ACTION""#;
    let said = in_project(&Desk::new(""), script);
    assert_eq!(said.code, Some(0), "{said:?}");
}

#[test]
fn a_shallow_clone_stores_no_results_on_a_branch_of_code() {
    let script =
        "commit 1; git branch release; commit 2; git push --quiet origin main release; BRANCH=release night job";
    let said = in_project(&Desk::new(""), script);
    assert!(said.out == "1" && said.err.contains("has the project's code"), "{said:?}");
}

/// Turns the project into the mock store, with a description that `describe FLAW` commits.
const SYSTEM: &str = r#"
export OPTIONS='--repetitions 1' PROGRAM= SYSTEM=kv/kv.toml CONFIG=gate.toml BUILD='[ -z "$SYSTEM" ]; ln -s "$MOCK" kv/mock'
mkdir kv; echo "name = 'gate'
load = { arrival = 'closed', outstanding = 1 }
run = { warmup = '10ms', duration = '3m', until_answered = 3 }" >gate.toml
describe() {
    echo "name = 'mock'
        durability = 'none'
        start = ['./mock', 'lines', '{flaw}', '{client}', '{peer}', '{peers}']
        lists.peers = '{peer}'
        settings.flaw = '$1'" >kv/kv.toml
    git add .; git commit --quiet -m "$1"; git push --quiet origin main
}
stored_commits() {
    git -C ../remote grep -h '^  "commit"' results -- "*/$1/manifest.json" | cut -d'"' -f4 | xargs
}
"#;

fn with_system(desk: &Desk, script: &str) -> Said {
    in_project(desk, &format!("export MOCK='{}'{SYSTEM}{script}", MOCK.display()))
}

#[test]
#[ignore = "long"]
fn a_pull_request_whose_system_stops_replicating_fails_and_has_a_summary() {
    let script = r#"
        describe slow; describe unreplicated; git clone --quiet . ../job; cd ../job
        OPTIONS='--repetitions=1 --metric p50 --threshold 10%' "$ACTION" >&2 || echo -n $?
        grep -q '^### 1 worse, 0 better' ../summary
        grep -q "base is commit .$(git rev-parse HEAD~1)., new is commit .$(git rev-parse HEAD)" ../summary"#;
    let said = with_system(&Desk::new(""), script);
    assert_eq!((said.code, said.out.as_str()), (Some(0), "3"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn nights_fail_from_a_system_that_stops_replicating_even_if_it_is_accepted() {
    let script = r#"
        describe slow; first=$(git rev-parse HEAD); night job
        describe unreplicated; second=$(git rev-parse HEAD); night job
        [ "$(grep -c 'the input accept' ../summary)" = 0 ]
        ACCEPT=$second night job
        [ "$(stored_commits base)" = "$first $first $second" ]; [ "$(stored_commits new)" = "$first $second $second" ]
        git clone --quiet --branch results ../remote ../stored; "$QUORUMBENCH" history ../stored/bench --metric p50 --json --accept $second >../history ||
            echo -n $?"#;
    let desk = Desk::new("");
    let said = with_system(&desk, script);
    // The first night is undecided, because it has one repetition.
    assert_eq!((said.code, said.out.as_str()), (Some(0), "6355"), "{said:?}");
    // The default of a setting has changed, and the series of ratios goes on.
    let history = whole(&fs::read_to_string(desk.path("history")).expect("a history"));
    assert_eq!(history["series"][0]["ratios"].as_array().map(Vec::len), Some(3), "{history}");
}

#[test]
#[ignore = "long"]
fn a_night_blames_the_build_of_a_system_that_fails() {
    let script = r#"
        describe none; REFERENCE=false night job; [ -z "$(stored_commits base)" ]
        describe garbage; : >../summary; night job
        grep -q "this commit, $(git rev-parse HEAD), failed" ../summary; [ "$(grep -c accept ../summary)" = 0 ]
        git mv kv/kv.toml kv/moved.toml; sed -i s/garbage/none/ kv/moved.toml; git commit --quiet -am moved; git push --quiet origin main
        SYSTEM=kv/moved.toml night job; grep -q "the reference, .* accept: \"$(git rev-parse HEAD)" ../summary"#;
    let said = with_system(&Desk::new(""), script);
    assert_eq!((said.code, said.out.as_str()), (Some(0), "611"), "{said:?}");
}

#[test]
fn inputs_that_a_system_would_ignore_are_refused() {
    for (inputs, message) in [
        ("PROGRAM=bench", "'program' goes with neither"),
        ("SYSTEM=", "give the input 'program' or the input 'system'"),
        ("REFERENCE=false", "'reference' does nothing"),
        ("OPTIONS=--partial", "--partial in the input 'options' does nothing"),
    ] {
        let script = format!(r#"describe none; describe slow; {inputs} "$ACTION""#);
        fails(&with_system(&Desk::new(""), &script), 1, &[message]);
    }
}
