name: quorumbench
description: Measures your benchmark at this commit and at its base in turn, and fails if it got worse
inputs:
  build:
    description: The command that builds the benchmark. It runs in both checkouts
    required: true
  program:
    description: The path of the benchmark within a checkout
    required: true
  base:
    description: The commit to compare with; for a pull request, the default is the commit that it is merged into
    default: HEAD^1
  options:
    description: Options of `quorumbench measure`, separated by spaces
    default: --repetitions 20
runs:
  using: composite
  steps:
    # The program is built from the commit that `uses` names, so the key follows its source.
    - id: source
      shell: bash
      run: |
        cd "$GITHUB_ACTION_PATH"
        files=$(find Cargo.* bench-configs engine protocols transports -type f -exec sha256sum {} + | sort | sha256sum)
        echo "key=quorumbench-$RUNNER_ARCH-$(getconf GNU_LIBC_VERSION | tr ' ' -)-${files%% *}" >>"$GITHUB_OUTPUT"
    - id: cache
      uses: actions/cache@v5
      with:
        path: ~/quorumbench
        key: ${{ steps.source.outputs.key }}
    # `+stable`, because the project may pin an older Rust than quorumbench needs.
    - if: steps.cache.outputs.cache-hit != 'true'
      shell: bash
      run: cargo +stable install --locked --root ~/quorumbench --path "$GITHUB_ACTION_PATH/engine"
    - shell: bash
      env:
        BUILD: ${{ inputs.build }}
        PROGRAM: ${{ inputs.program }}
        BASE: ${{ inputs.base }}
        OPTIONS: ${{ inputs.options }}
        COMMIT: ${{ github.event.pull_request.head.sha }}
      run: QUORUMBENCH=~/quorumbench/bin/quorumbench "$GITHUB_ACTION_PATH/scripts/action.sh"
