#!/usr/bin/env bash
# The work of `action.yml`, whose inputs are variables here. It runs in the project's checkout.
#
#   MODE=compare   builds the benchmark or the system at two commits, measures both in turn, and ends with the exit code of
#                  `measure` or `run`
#   MODE=nightly   measures this commit in turn with the last accepted one, stores the run on a branch, and ends with the
#                  exit code of `history`
set -euo pipefail
export QUORUMBENCH_IN_ACTION=1
# Build scripts take this variable for the name of the operating system.
export -n SYSTEM

# Prints an error on one line, in the log and in the job's summary.
complain() {
    local line="error: ${1//[[:cntrl:]]/ }"
    echo "${line//'##['/## [}" >&2
    printf '\n```\n%s\n```\n' "$line" >>"$GITHUB_STEP_SUMMARY"
}

fail() {
    complain "$1"
    exit 1
}

# Refuses the inputs that the mode would ignore.
refuse() {
    for input; do
        [ -z "${!input-}" ] || fail "the input '${input,,}' does nothing with the mode $MODE"
    done
}

# Runs git with the credentials that actions/checkout left in the project, which submodules do not inherit.
git_with_credentials() (
    configure() {
        local index=${GIT_CONFIG_COUNT:-0}
        export "GIT_CONFIG_KEY_$index=$1" "GIT_CONFIG_VALUE_$index=$2" GIT_CONFIG_COUNT=$((index + 1))
    }
    server=${GITHUB_SERVER_URL:-https://github.com}
    if header=$(git -C "$project" config "http.$server/.extraheader"); then
        # An empty value drops earlier headers, since a server refuses two.
        configure "http.$server/.extraheader" ""
        configure "http.$server/.extraheader" "$header"
    fi
    if ssh=$(git -C "$project" config core.sshCommand); then
        configure core.sshCommand "$ssh"
    elif [ -n "$header" ]; then
        configure "url.$server/.insteadOf" "git@${server#*://}:"
    fi
    git "$@"
)

# Checks out the submodules of the folder $1: from those of the checkout $2 if they have the commit, or else from their remotes.
copy_submodules() {
    local entry path id
    while IFS= read -r -d '' -u 3 entry; do
        path=${entry#*$'\t'} id=${entry#* } id=${id%% *}
        if [ -e "$2/$path/.git" ] && { git -C "$2/$path" cat-file -e "$id" ||
            git_with_credentials -C "$2/$path" fetch --quiet --no-tags --no-recurse-submodules origin "$id"; }; then
            git init --quiet "$1/$path" && git -C "$1/$path" fetch --quiet --tags --update-shallow "$2/$path" "$id" &&
                git -C "$1/$path" checkout --quiet --detach "$id" && copy_submodules "$1/$path" "$2/$path" || return
        else
            git_with_credentials -C "$1" submodule update --quiet --init --recursive -- "$path" || return
        fi
    done 3< <([ ! -f "$1/.gitmodules" ] || git -C "$1" ls-files --stage -z | grep -z '^160000')
}

build_this_commit() {
    [ ! -f .gitmodules ] || git_with_credentials submodule update --quiet --init --recursive ||
        fail "cannot check out the submodules of this commit; $SUBMODULES_REMEDY"
    bash -e -c "${BUILD-}" || fail "the input 'build' failed in this commit"
}

# Builds the commit $1, which messages call $2, in the folder `base`.
build_base() (
    git cat-file -e "$1" 2>/dev/null || git fetch --quiet --no-tags --no-recurse-submodules origin "$1" || fail "cannot fetch $2, $1"
    git worktree add --quiet --detach "$base" "$1" || fail "cannot check out $2, $1"
    copy_submodules "$base" "$project" || fail "cannot check out the submodules of $2, $1; $SUBMODULES_REMEDY"
    (cd "$base" && bash -e -c "${BUILD-}") || fail "the input 'build' failed in $2, $1"
)

# Sorts the options into `terms`, which say how to judge, `pairing`, which need a base, and `measuring`.
read_options() {
    read -r -d '' -a options <<<"${OPTIONS:-$1}" || true
    terms=() pairing=() measuring=() thresholds=() fail_on=worse repetitions=""
    set -- "${options[@]}"
    while [ $# != 0 ]; do
        case ${1%%=*} in
        "$1") ;;
        --metric | --threshold | --fail-on | --significance | --accept | --repetitions | --precision | --budget)
            set -- "${1%%=*}" "${1#*=}" "${@:2}" ;;
        esac
        case $MODE$1 in
        compare--accept | compare--significance | nightly--partial) fail "$1 in the input 'options' does nothing with the mode $MODE" ;;
        esac
        case $MODE${SYSTEM:+-system}$1 in
        compare-system--partial | compare-system--across-hosts) fail "$1 in the input 'options' does nothing with the input 'system'" ;;
        esac
        # `run` has keys in place of these options.
        case ${PROGRAM:+program}$1 in
        --repetitions | --precision | --budget) [ $# = 1 ] || set -- "--set=${1#--}=$2" "${@:3}" ;;
        esac
        case $1 in
        --metric) terms+=("${@:1:2}") && { [ -z "${PROGRAM-}${SYSTEM-}" ] || measuring+=("${@:1:2}"); } && shift ;;
        --threshold) terms+=("${@:1:2}") && thresholds+=("--threshold=${2-}") && shift ;;
        --significance) terms+=("${@:1:2}") && shift ;;
        --accept) ACCEPT=${ACCEPT:+$ACCEPT,}${2-} && shift ;;
        --fail-on) fail_on=${2-} && shift ;;
        --repetitions) repetitions=${2-} && shift ;;
        --precision | --budget) pairing+=("${@:1:2}") && shift ;;
        --partial | --across-hosts) terms+=("$1") ;;
        *) measuring+=("$1") ;;
        esac
        shift || fail "the input 'options' ends with an option that needs a value"
    done
}

# Runs the config with these options, and with the system of this commit if there is one.
run_config() {
    QUORUMBENCH_MEASURED_COMMIT=$commit "$QUORUMBENCH" run "${CONFIG:-system-gate}" ${SYSTEM:+"--system=$SYSTEM"} "${measuring[@]}" "$@"
}

compare() {
    refuse BRANCH NAME ACCEPT REFERENCE
    [ -n "${PROGRAM-}${SYSTEM-}" ] || fail "give the input 'program' or the input 'system'"
    git rev-parse --quiet --verify 'HEAD^1' >/dev/null || git fetch --no-tags --depth=2 origin "$(git rev-parse HEAD)" || true
    : "${BASE:=HEAD^1}"
    base_commit=$(git rev-parse --quiet --verify "$BASE^{commit}") ||
        fail "the checkout has no commit $BASE, which is the input 'base'; actions/checkout fetches all with fetch-depth: 0"
    read_options "${PROGRAM:+--repetitions auto --precision 10% --budget 5m}"
    build_this_commit
    build_base "$base_commit" "the base"
    code=0
    if [ -n "${SYSTEM-}" ]; then
        run_config --base-system "$base/$SYSTEM" --base-commit "$base_commit" --fail-on "$fail_on" \
            "${thresholds[@]}" || code=$?
    else
        "$QUORUMBENCH" measure --name bench --commit "$commit" --base-commit "$base_commit" "${options[@]}" \
            --base "$base/$PROGRAM" "./$PROGRAM" || code=$?
    fi
    case $code in 0 | 3 | 5 | 6) "$QUORUMBENCH" compare --markdown --fail-on "$fail_on" "${terms[@]}" >>"$GITHUB_STEP_SUMMARY" || true ;; esac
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
        git -C "$tree" add --force -- "$@"
        as_benchmark -C "$tree" commit --quiet --no-verify -m "Measure $NAME at $commit"
        git push --quiet --no-verify origin "$(git -C "$tree" rev-parse HEAD):refs/heads/$BRANCH" && return
    done
    fail "cannot push to the branch $BRANCH; the job needs the permission 'contents: write'"
}

fetch_history() {
    [ "$(git rev-parse --is-shallow-repository)" = false ] ||
        git fetch --quiet --no-tags --no-recurse-submodules --unshallow origin "$(git rev-parse HEAD)"
}

# Refuses a branch of results whose newest commit, $1, shares history with the code. A shallow clone hides that history.
check_branch() {
    [ "$(git log -1 --format=%ce "$1")" = quorumbench@localhost ] || fetch_history
    ! git merge-base "$1" HEAD >/dev/null || fail "the branch $BRANCH has the project's code; name another in the input 'branch'"
}

# Prints the first measured commit that contains the commit $1, since a night measures only the last of its day.
# It fails if $1 is no such commit, or needs no replacement.
first_measured_with() {
    local measured id
    [[ $1 =~ ^[0-9a-fA-F]{7,64}$ ]] || return
    measured=$(grep -rhsoE '"(commit|id)": ?"[0-9a-f]{40,64}"' --include=manifest.json --include=data.js "$tree/$NAME" | cut -d'"' -f4)
    measured+=${measured:+$'\n'}$commit
    ! grep -qi "^$1" <<<"$measured" && fetch_history && id=$(git rev-parse --quiet --verify "$1^{commit}") || return
    grep -Fx -m 1 -f <(echo "$measured") <(git rev-list --ancestry-path --topo-order --reverse "$id..HEAD")
}

# Sets `accepting` to the options of `history` for the input `accept`.
read_accepted() {
    local names name measured
    accepting=()
    IFS=, read -r -d '' -a names < <(printf %s "${ACCEPT-}") || true
    for name in "${names[@]}"; do
        if measured=$(first_measured_with "${name//[[:space:]]/}"); then
            echo "note: no night measured the accepted commit, so all changes up to $measured are accepted" >&2
            name=$measured
        fi
        accepting+=("--accept=$name")
    done
}

# Prints the commit that `history` with these options wants as the reference.
reference_commit() {
    { "$QUORUMBENCH" history "$tree/$NAME" --json "$@" 2>/dev/null || true; } | grep -oE '"reference_commit":"[0-9a-f]{40,64}"' | cut -d'"' -f4
}

# Measures this commit into a new folder `out`, and sets `code`.
measure() {
    out=$(mktemp --directory "$RUNNER_TEMP/run.XXXXXX") code=0
    if [ -n "${PROGRAM-}" ]; then
        "$QUORUMBENCH" measure --name "$NAME" --commit "$commit" --out "$out" "${measuring[@]}" "$@" "./$PROGRAM" || code=$?
    else
        run_config --out "$out" "$@" || code=$?
    fi
}

# Succeeds if the last measurement ended because the build $1, `base` or `new`, failed.
has_failed() {
    grep -qs '^  "error": ' "$out"/*/"$1"/manifest.json
}

# Measures this commit in turn with the reference. If that cannot be built or run, the job ends with exit code 1,
# whatever `history` says. A system is measured with the repetitions of its config.
measure_with_reference() {
    local reference folder=$base
    reference=$(reference_commit "${accepting[@]}" || reference_commit || echo "$commit")
    [ "$reference" != "$commit" ] || folder=.
    if [ "$folder" = . ] || build_base "$reference" "the reference"; then
        if [ -n "${SYSTEM-}" ]; then
            measure --base-system "$folder/$SYSTEM" --base-commit "$reference"
        else
            measure --base "$folder/$PROGRAM" --base-commit "$reference" --partial --repetitions "${repetitions:-auto}" "${pairing[@]}"
        fi
        # `history` judges the pair, also if its builds have no point in common.
        case $code in 2 | 3 | 6) [ -z "$(ls "$out")" ] || code=0 ;; esac
        ! has_failed new || fail "the benchmark of this commit, $commit, failed; see the job's log"
        has_failed base || return 0
        [ "$folder" != . ] || fail "the benchmark of this commit, $commit, failed; see the job's log"
    fi
    # Only a commit with a stored run can be accepted in place of a broken reference.
    measure
    case $code in 0 | 6) ;; *) return 0 ;; esac
    complain "the reference, $reference, cannot be measured; to replace it, give the action the input accept: \"$commit\""
    verdict=1
}

# Copies the run to the folder $1 of the branch, and to `results`.
store_run() {
    local runs=("$out"/*/)
    mkdir -p "$tree/$1" results
    (cd "${runs[0]}" && find . -maxdepth 2 \( -name manifest.json -o -name points.jsonl \) -exec cp --parents -t "$tree/$1" {} +)
    cp -r "${runs[0]}" results/
}

# Judges the newest run.
judge() {
    local summary judged=0 runs=("$tree/$NAME"/*/)
    terms+=("${accepting[@]}")
    "$QUORUMBENCH" history "$tree/$NAME" --fail-on "$fail_on" "${terms[@]}" || judged=$?
    # A broken reference keeps its exit code, because without it a slower runner looks like a slower commit.
    [ "$verdict" != 0 ] || verdict=$judged
    summary=$("$QUORUMBENCH" history "$tree/$NAME" --markdown --fail-on "$fail_on" "${terms[@]}" 2>&1) || true
    if [ "$judged" = 1 ] || [ "$judged" = 2 ]; then
        complain "${summary#error: }" 2>/dev/null
        terms=()
        summary=$("$QUORUMBENCH" history "$tree/$NAME" --markdown) || true
    fi
    echo "$summary" >>"$GITHUB_STEP_SUMMARY"
    # Until there is a history, the page is that of the run.
    if [ "${#runs[@]}" -lt 3 ] || ! "$QUORUMBENCH" report "$tree/$NAME" --out results/history.html "${terms[@]}" 2>/dev/null; then
        "$QUORUMBENCH" report "$out"/*/ --out results/history.html
    fi
    cp results/history.html "$tree/$NAME"
}

# Measures, judges and stores one night.
# The runs are kept on a branch, because GitHub removes an idle cache in 7 days.
nightly() {
    refuse BASE
    [ "${QUORUMBENCH_HAS_TOKEN-}" != true ] || fail "the input 'token' does nothing with the mode $MODE"
    : "${BRANCH:=results}" "${NAME:=bench}"
    [[ $NAME =~ ^[A-Za-z0-9_][A-Za-z0-9_.-]*$ ]] || fail "the input 'name' must be letters, digits, '-', '_' and '.'"
    git check-ref-format "refs/heads/$BRANCH" || fail "the input 'branch' is not a valid name of a branch"
    [ -n "${PROGRAM-}${SYSTEM-}${CONFIG-}" ] || fail "give the input 'program', 'system' or 'config'"
    case ${REFERENCE-} in
    "" | false) ;;
    true) [ -n "${PROGRAM-}${SYSTEM-}" ] || fail "the input 'reference' needs 'program' or 'system', since a config has no build of its own" ;;
    *) fail "the input 'reference' must be true or false; the input 'accept' chooses its commit" ;;
    esac
    read_options ""
    newest=$(fetch_results)
    check_branch "$newest"
    git worktree add --quiet --detach "$tree" "$newest"
    read_accepted
    build_this_commit
    verdict=0
    if [ "${REFERENCE-}" != false ] && [ -n "${PROGRAM-}${SYSTEM-}" ]; then
        measure_with_reference
    elif [ -n "${PROGRAM-}" ]; then
        measure --repetitions "${repetitions:-20}" "${pairing[@]}"
    else
        measure
    fi
    # A run that misses its SLO, is invalid or is undecided is a result too.
    case $code in
    0 | 4 | 5 | 6) ;;
    *) complain "the measurement failed; see the job's log, and check the inputs 'program', 'system', 'config' and 'options'" && exit "$code" ;;
    esac
    # Two runs may begin in the same second.
    run=$NAME/$(basename "$out"/*/)-$(date +%s%N)
    store_run "$run"
    judge
    push_results "$run" "$NAME/history.html"
    # A failed run counts for more than an undecided history.
    exit "$((verdict && (verdict != 6 || !code) ? verdict : code))"
}

SUBMODULES_REMEDY="give actions/checkout 'submodules: recursive', and a 'token' that can read them"
project=$PWD
commit=${COMMIT:-$(git rev-parse HEAD)}
tree=$(mktemp --directory "$RUNNER_TEMP/tree.XXXXXX")
base=$(mktemp --directory "$RUNNER_TEMP/base.XXXXXX")
# Each step has a summary of its own, and the next one needs this for its comment.
trap 'touch "$GITHUB_STEP_SUMMARY"; cp "$GITHUB_STEP_SUMMARY" "$RUNNER_TEMP/quorumbench-summary.md"; rm -rf "$tree" "$base"; git worktree prune' EXIT
[ -z "${PROGRAM-}" ] || [ -z "${SYSTEM-}${CONFIG-}" ] || fail "the input 'program' goes with neither 'system' nor 'config'"
case ${MODE:=compare} in
compare) compare ;;
nightly) nightly ;;
*) fail "the input 'mode' is $MODE, and must be compare or nightly" ;;
esac
