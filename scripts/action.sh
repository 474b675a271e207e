#!/usr/bin/env bash
# The comparison of `action.yml`: builds a project's benchmark at two commits, measures both in turn, and writes the summary.
# It runs in the project's checkout, and ends with the exit code of `quorumbench measure`.
set -euo pipefail

fail() {
    echo "error: $1" >&2
    exit 1
}

git rev-parse --quiet --verify 'HEAD^1' >/dev/null || git fetch --no-tags --depth=2 origin "$(git rev-parse HEAD)" || true
: "${BASE:=HEAD^1}"
base_commit=$(git rev-parse --quiet --verify "$BASE^{commit}") ||
    fail "the checkout has no commit $BASE, which is the input 'base'; actions/checkout fetches all with fetch-depth: 0"
base=$(mktemp --directory "$RUNNER_TEMP/base.XXXXXX")
git worktree add --quiet --detach "$base" "$base_commit"
trap 'git worktree remove --force "$base"' EXIT
(cd "$base" && bash -e -c "$BUILD") || fail "the input 'build' failed in the base, $base_commit"
bash -e -c "$BUILD" || fail "the input 'build' failed in this commit"

read -r -a options <<<"${OPTIONS-}"
code=0
"$QUORUMBENCH" measure --name bench --commit "${COMMIT:-$(git rev-parse HEAD)}" --base-commit "$base_commit" "${options[@]}" \
    --base "$base/$PROGRAM" "./$PROGRAM" || code=$?
# The summary judges the same figures as the measurement.
terms=()
for index in "${!options[@]}"; do
    case ${options[index]} in
    --metric | --threshold) terms+=("${options[@]:index:2}") ;;
    --metric=* | --threshold=* | --partial) terms+=("${options[index]}") ;;
    esac
done
case $code in 0 | 3 | 6) "$QUORUMBENCH" compare --markdown "${terms[@]}" >>"$GITHUB_STEP_SUMMARY" || true ;; esac
exit "$code"
