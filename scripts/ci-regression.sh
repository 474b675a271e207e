#!/usr/bin/env bash
# Did this tree of quorumbench make it slower? Builds a commit and this tree, measures both in turn, and compares.
# For another project see docs/regressions/ci.md.
#
#   scripts/ci-regression.sh                         against origin/main's last common commit: six minutes and two builds
#   scripts/ci-regression.sh HEAD~1 CONFIG --set K=V ...   against another commit, with another experiment
#   scripts/ci-regression.sh HEAD~1 instructions --metric instructions   by counts, which a busy machine does not change
#
# Leaves target/regression/comment.md, for a pull request, and report.html, for people, beside the runs. Exit codes are
# those of `quorumbench compare`: 3 if anything is worse, and 6 if the comparison is undecided.
#
# To test the gate, measure a program whose replicas are slower:
#   cargo build --release && cp target/release/quorumbench target/as-it-is
#   cargo run --release --features slowdown -- run bench-configs/regression.toml --interleave target/as-it-is
set -euo pipefail
cd "$(dirname "$0")/.."
if ! base=$(git rev-parse --verify "${1:-$(git merge-base HEAD origin/main)}^{commit}"); then
    echo "error: there is no ${1:-commit that HEAD and origin/main share}" >&2
    [ "$(git rev-parse --is-shallow-repository)" = false ] ||
        echo "This clone has a part of the history only: git fetch --unshallow, or fetch-depth: 0 for actions/checkout" >&2
    exit 1
fi
config=${2:-bench-configs/regression.toml}
shift $(($# < 2 ? $# : 2))

out=$PWD/target/regression
tree=$out/base-tree
mkdir -p "$out"
git worktree remove --force "$tree" 2>/dev/null || true
git worktree add --force --detach "$tree" "$base" >&2
trap 'git worktree remove --force "$tree"' EXIT
CARGO_TARGET_DIR=$out/base cargo build --release --locked -p quorumbench --manifest-path "$tree/Cargo.toml"
cargo build --release --locked -p quorumbench

program=${CARGO_TARGET_DIR:-target}/release/quorumbench
rm -rf "$out/runs"
code=0
"$program" run "$config" --interleave "$out/base/release/quorumbench" --out "$out/runs" "$@" || code=$?
case $code in 0 | 3 | 6) ;; *) exit "$code" ;; esac
# The comment judges the same figures as the run.
terms=()
while [ $# != 0 ]; do
    case $1 in --metric | --threshold) terms+=("$1" "$2") ;; --metric=* | --threshold=*) terms+=("$1") ;; esac
    shift
done
"$program" compare "$out"/runs/*-interleaved "${terms[@]}" --markdown >"$out/comment.md" || true
"$program" report "$out"/runs/*-interleaved --out "$out/report.html"
exit "$code"
