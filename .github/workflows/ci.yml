name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
env:
  # The kernels of runners may lack these.
  QUORUMBENCH_SKIP: cgroup,packets,user-namespaces
jobs:
  test:
    runs-on: ubuntu-24.04
    # What all parts of `.ci/run` together take on two slow cores, and half as much again.
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        part: [lints, readme, stores, long_a, long_b]
    steps:
      - uses: actions/checkout@v5
      # A fixed version, because each release of Clippy has new lints.
      - run: rustup toolchain install 1.95.0 --profile minimal --component rustfmt,clippy && rustup default 1.95.0
      # Ubuntu 24.04 denies a user namespace its privileges, unless the program has a profile of AppArmor.
      - run: sudo sysctl --ignore --write kernel.apparmor_restrict_unprivileged_userns=0
      # Links of packets and the outside witness need root.
      - env:
          PART: ${{ matrix.part }}
        run: sudo --preserve-env=QUORUMBENCH_SKIP env "PATH=$PATH" "HOME=$HOME" .ci/run "$PART"
  oldest-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      # The version that Cargo.toml promises.
      - run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal
          cargo "+$version" check --workspace --locked
