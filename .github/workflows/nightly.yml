name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  # The kernels of runners may lack this.
  QUORUMBENCH_SKIP: cgroup
jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: [units, assertions, searches, seeds, sweeps, laws, hosts, systems, stores, examples, products, netem, figures, verdicts, fuzz, stalls, release, audit]
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install 1.95.0 --profile minimal --component clippy && rustup default 1.95.0
      # The runners' kernel has netem in a package of its own.
      - if: matrix.part == 'netem'
        run: sudo apt-get update && sudo apt-get install --yes "linux-modules-extra-$(uname -r)"
      # The newer systems, the examples' libraries and the tested Podman are Debian's packages, and the runners have Ubuntu.
      - if: matrix.part == 'products'
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: ${{ github.workspace }}/target/tools/bin/micromamba
      - if: matrix.part == 'systems' || matrix.part == 'examples' || matrix.part == 'products'
        env:
          PART: ${{ matrix.part }}
        run: docker run --rm --init --privileged --volume "$PWD:/source" --workdir /source rust:1.95.0-bookworm .ci/nightly "$PART"
      - if: matrix.part != 'systems' && matrix.part != 'examples' && matrix.part != 'products'
        env:
          PART: ${{ matrix.part }}
        run: sudo --preserve-env=QUORUMBENCH_SKIP,GITHUB_STEP_SUMMARY env "PATH=$PATH" "HOME=$HOME" .ci/nightly "$PART"
  # Counts of instructions, which a shared runner cannot disturb, against those of earlier nights.
  history:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - run: sudo apt-get update && sudo apt-get install --yes valgrind
      - uses: ./
        with:
          mode: nightly
          name: instructions
          config: instructions
          options: --metric instructions
          accept: ${{ vars.ACCEPTED_COMMIT }}
