name: quorumbench
description: Measures your benchmark or your system against its base or against earlier nights, and fails if it got worse
inputs:
  mode:
    description: "`compare` measures this commit and its base in turn; `nightly` measures it in turn with the last accepted commit, and tracks the ratio on a branch"
    default: compare
  build:
    description: The command that builds the benchmark or the system. It runs in each checkout that is measured
  program:
    description: The path of the benchmark within a checkout
  system:
    description: The path of a system's description within a checkout, in place of a program
  config:
    description: A config of `quorumbench run` for the system [default, system-gate]; each night also alone, in place of a program
  base:
    description: The commit to compare with [default, the first parent; for a pull request the commit that it is merged into]
  options:
    description: Options of `quorumbench measure`, `run` or `history`, separated by spaces [default for a program, --repetitions auto; for a pull request also --precision 10% --budget 5m; 20 repetitions without a reference]
  branch:
    description: Each night, the branch that keeps the results [default, results]
  name:
    description: Each night, the folder of this job's results on that branch [default, bench]
  accept:
    description: Each night, the commit up to which changes are accepted. The first measured commit that contains it becomes the reference
  reference:
    description: Each night, `false` measures a program or a system without the last accepted commit, for a dedicated machine [default, true]
  token:
    description: With `compare`, a token that may write to pull requests. The action then keeps one comment with the comparison up to date
runs:
  using: composite
  steps:
    # The program is built from the commit that `uses` names, so the key follows all files of that commit.
    - id: source
      shell: bash
      run: |
        cd "$GITHUB_ACTION_PATH"
        files=$(find . \( -name .git -o -name target \) -prune -o -type f -exec sha256sum {} + | sort | sha256sum)
        echo "key=quorumbench-$RUNNER_ARCH-$(getconf GNU_LIBC_VERSION | tr ' ' -)-${files%% *}" >>"$GITHUB_OUTPUT"
    - id: cache
      uses: actions/cache/restore@v5
      with:
        path: ~/quorumbench
        key: ${{ steps.source.outputs.key }}
    # `+stable`, because the project may pin an older Rust than quorumbench needs.
    - if: steps.cache.outputs.cache-hit != 'true'
      shell: bash
      run: cargo +stable install --locked --root ~/quorumbench --path "$GITHUB_ACTION_PATH/engine"
    # Saved now, because `actions/cache` saves only at the end of a job that succeeds, and a regression fails the job.
    - if: steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v5
      with:
        path: ~/quorumbench
        key: ${{ steps.source.outputs.key }}
    - shell: bash
      env:
        MODE: ${{ inputs.mode }}
        CONFIG: ${{ inputs.config }}
        BRANCH: ${{ inputs.branch }}
        NAME: ${{ inputs.name }}
        ACCEPT: ${{ inputs.accept }}
        REFERENCE: ${{ inputs.reference }}
        BUILD: ${{ inputs.build }}
        PROGRAM: ${{ inputs.program }}
        SYSTEM: ${{ inputs.system }}
        BASE: ${{ inputs.base }}
        OPTIONS: ${{ inputs.options }}
        COMMIT: ${{ github.event.pull_request.head.sha }}
        QUORUMBENCH_HAS_TOKEN: ${{ inputs.token != '' }}
      run: QUORUMBENCH=~/quorumbench/bin/quorumbench "$GITHUB_ACTION_PATH/scripts/action.sh"
    # A step of its own, so that the token is not in the environment of the build or the benchmark.
    - if: ${{ !cancelled() && inputs.token != '' && inputs.mode == 'compare' && github.event.pull_request.number }}
      shell: bash
      env:
        TOKEN: ${{ inputs.token }}
        PULL_REQUEST: ${{ github.event.pull_request.number }}
        COMMIT: ${{ github.event.pull_request.head.sha }}
        KEY: ${{ github.workflow }} ${{ github.job }} ${{ strategy.job-index }} ${{ inputs.program }} ${{ inputs.system }} ${{ inputs.config }}
      run: python3 "$GITHUB_ACTION_PATH/scripts/comment.py" "$RUNNER_TEMP/quorumbench-summary.md"
    - if: always() && inputs.mode == 'nightly'
      uses: actions/upload-artifact@v6
      with:
        name: history-${{ inputs.name || 'bench' }}
        path: results/history.html
        if-no-files-found: ignore
