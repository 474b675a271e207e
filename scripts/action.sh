#!/usr/bin/env bash
# The work of `action.yml`, whose inputs are variables here. It runs in the project's checkout.
#
#   MODE=compare   builds the benchmark at two commits, measures both in turn, and ends with the exit code of `measure`
#   MODE=nightly   measures this commit, stores the run on a branch, and ends with the exit code of `history`
set -euo pipefail

fail() {
    echo "error: $1" >&2
    exit 1
}

# Refuses the inputs that the mode would ignore.
refuse() {
    for input; do
        [ -z "${!input-}" ] || fail "the input '${input,,}' does nothing with the mode $MODE"
    done
}

# Checks out the submodules of the current folder, and builds there.
build() {
    [ ! -f .gitmodules ] || git submodule update --quiet --init --recursive || fail "cannot check out the submodules of $1"
    bash -e -c "${BUILD-}" || fail "the input 'build' failed in $1"
}

# Sorts the options into `terms`, which say how to judge, and `measuring`. Metrics are in both.
read_options() {
    read -r -d '' -a options <<<"${OPTIONS:-$1}" || true
    terms=() measuring=() fail_on=worse
    set -- "${options[@]}"
    while [ $# != 0 ]; do
        case $1 in --metric=* | --threshold=* | --fail-on=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;; esac
        case $1 in
        --metric) terms+=("${@:1:2}") && { [ -n "${CONFIG-}" ] || measuring+=("${@:1:2}"); } && shift ;;
        --threshold) terms+=("${@:1:2}") && shift ;;
        --fail-on) fail_on=${2-} && shift ;;
        --partial | --across-hosts) terms+=("$1") ;;
        *) measuring+=("$1") ;;
        esac
        shift || fail "the input 'options' ends with an option that needs a value"
    done
}

compare() {
    refuse CONFIG BRANCH NAME ACCEPT
    [ -n "${PROGRAM-}" ] || fail "the input 'program' is missing"
    git rev-parse --quiet --verify 'HEAD^1' >/dev/null || git fetch --no-tags --depth=2 origin "$(git rev-parse HEAD)" || true
    : "${BASE:=HEAD^1}"
    base_commit=$(git rev-parse --quiet --verify "$BASE^{commit}") ||
        fail "the checkout has no commit $BASE, which is the input 'base'; actions/checkout fetches all with fetch-depth: 0"
    git worktree add --quiet --detach "$tree" "$base_commit"
    (cd "$tree" && build "the base, $base_commit")
    build "this commit"
    read_options "--repetitions 20"
    code=0
    "$QUORUMBENCH" measure --name bench --commit "$commit" --base-commit "$base_commit" "${options[@]}" \
        --base "$tree/$PROGRAM" "./$PROGRAM" || code=$?
    case $code in 0 | 3 | 6) "$QUORUMBENCH" compare --markdown "${terms[@]}" >>"$GITHUB_STEP_SUMMARY" || true ;; esac
    exit "$code"
}

as_benchmark() {
    git -c user.name=quorumbench -c user.email=quorumbench@localhost -c commit.gpgsign=false "$@"
}

# Prints the newest commit of the results, or an empty one if their branch does not exist yet.
fetch_results() {
    local heads
    heads=$(git ls-remote origin "refs/heads/$BRANCH") || fail "cannot reach the remote 'origin'"
    if [ -z "$heads" ]; then
        as_benchmark commit-tree -m "Begin the results" "$(git mktree </dev/null)"
    else
        git fetch --quiet --no-tags --no-recurse-submodules origin "+refs/heads/$BRANCH:refs/quorumbench/results" &&
            git rev-parse refs/quorumbench/results
    fi
}

# Adds the run to the branch. If another job was quicker, it tries again on top of that job's commit.
push_results() {
    local newest
    for attempt in {1..8}; do
        [ "$attempt" = 1 ] || { sleep "$((RANDOM % attempt)).$((RANDOM % 10))" && newest=$(fetch_results) &&
            git -C "$tree" reset --quiet "$newest"; } || continue
        git -C "$tree" add --force -- "$1" "$NAME/history.html"
        as_benchmark -C "$tree" commit --quiet --no-verify -m "Measure $NAME at $commit"
        git push --quiet --no-verify origin "$(git -C "$tree" rev-parse HEAD):refs/heads/$BRANCH" && return
    done
    fail "cannot push to the branch $BRANCH; the job needs the permission 'contents: write'"
}

nightly() {
    refuse BASE
    : "${BRANCH:=results}" "${NAME:=bench}"
    [[ $NAME =~ ^[A-Za-z0-9_][A-Za-z0-9_.-]*$ ]] || fail "the input 'name' must be letters, digits, '-', '_' and '.'"
    [ "${PROGRAM:+x}" != "${CONFIG:+x}" ] || fail "give either the input 'program' or the input 'config'"
    newest=$(fetch_results)
    ! git merge-base "$newest" HEAD >/dev/null || fail "the branch $BRANCH has the project's code; name another for results"
    git worktree add --quiet --detach "$tree" "$newest"
    build "this commit"
    out=$(mktemp --directory "$RUNNER_TEMP/run.XXXXXX")
    code=0
    if [ -n "${CONFIG-}" ]; then
        read_options ""
        QUORUMBENCH_MEASURED_COMMIT=$commit "$QUORUMBENCH" run "$CONFIG" --out "$out" "${measuring[@]}" || code=$?
    else
        read_options "--repetitions 20"
        "$QUORUMBENCH" measure --name "$NAME" --commit "$commit" --out "$out" "${measuring[@]}" "./$PROGRAM" || code=$?
    fi
    # A run that misses its SLO or answers nothing is a result too.
    case $code in 0 | 4 | 5) ;; *) exit "$code" ;; esac
    runs=("$out"/*/)
    # Two runs may begin in the same second.
    run=$NAME/$(basename "${runs[0]}")-$(date +%s%N)
    mkdir -p "$tree/$run" results
    cp "${runs[0]}"/{manifest.json,points.jsonl} "$tree/$run"
    cp -r "${runs[0]}" results/
    [ -z "${ACCEPT-}" ] || terms+=(--accept "$ACCEPT")
    verdict=0
    "$QUORUMBENCH" history "$tree/$NAME" --fail-on "$fail_on" "${terms[@]}" || verdict=$?
    "$QUORUMBENCH" history "$tree/$NAME" --markdown "${terms[@]}" >>"$GITHUB_STEP_SUMMARY" || true
    # The run is stored also if its options are wrong, or need more runs.
    "$QUORUMBENCH" report "$tree/$NAME" --out results/history.html "${terms[@]}" 2>/dev/null ||
        "$QUORUMBENCH" report "$tree/$NAME" --out results/history.html
    cp results/history.html "$tree/$NAME"
    push_results "$run"
    exit "$((verdict ? verdict : code))"
}

commit=${COMMIT:-$(git rev-parse HEAD)}
tree=$(mktemp --directory "$RUNNER_TEMP/tree.XXXXXX")
trap 'rm -rf "$tree"; git worktree prune' EXIT
case ${MODE:=compare} in
compare) compare ;;
nightly) nightly ;;
*) fail "the input 'mode' is $MODE, and must be compare or nightly" ;;
esac
