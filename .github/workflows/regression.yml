name: regression
on:
  pull_request:
permissions:
  contents: read
jobs:
  instructions:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: rustup toolchain install stable --profile minimal && rustup default stable
      - run: sudo apt-get update && sudo apt-get install --yes valgrind
      - env:
          BASE: ${{ github.base_ref }}
        run: scripts/ci-regression.sh "origin/$BASE" instructions --metric instructions
      - if: always() && hashFiles('target/regression/comment.md') != ''
        run: cat target/regression/comment.md >> "$GITHUB_STEP_SUMMARY"
  # Times, for what counts in virtual time leave out: the transports.
  compare:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      pull-requests: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: rustup toolchain install stable --profile minimal && rustup default stable
      - env:
          BASE: ${{ github.base_ref }}
        run: scripts/ci-regression.sh "origin/$BASE"
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: regression
          path: |
            target/regression/comment.md
            target/regression/report.html
            target/regression/runs
      # A fork's token may not write; its comparison is in the artifact.
      # Where the build failed there is none.
      - if: >-
          always() && hashFiles('target/regression/comment.md') != '' &&
          github.event.pull_request.head.repo.full_name == github.repository
        env:
          GH_TOKEN: ${{ github.token }}
        run: >-
          gh pr comment "${{ github.event.number }}" --edit-last --create-if-none
          --body-file target/regression/comment.md
