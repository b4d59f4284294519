# Runs `.ci/run` for each change, and all four of its lists each night. The lists run in a container of Debian 12 with
# a Docker engine of its own: Ubuntu has no package of Chromium, and the limits of `counters` assume Debian's C
# library. Rejected: a job's `container`, which shares the machine's engine but cannot see its published ports.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    # Not on the hour, when most scheduled jobs wait for a machine.
    - cron: '23 2 * * *'

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  lists:
    strategy:
      fail-fast: false
      matrix:
        list: ${{ fromJSON(github.event_name == 'schedule' && '["", "release", "nightly", "platforms"]' || '[""]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          # The step `api` needs the history and the tags.
          fetch-depth: 0
      # The step `install` brings actionlint with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # The compiled libraries and the tests' tools. The nights build from nothing, to show what a cache hides.
      - if: github.event_name != 'schedule'
        uses: actions/cache@v4
        with:
          path: |
            .build
            .build-system
          key: debug-${{ hashFiles('Package.swift', 'Tests/pyproject.toml', '.ci/run') }}-${{ github.sha }}
          restore-keys: debug-${{ hashFiles('Package.swift', 'Tests/pyproject.toml', '.ci/run') }}-
      # In the container the clone must be root's, and afterwards the cache must be able to read it.
      - run: sudo chown --recursive root .
      - env:
          LIST: ${{ matrix.list }}
          # The job `containers` has Kubernetes.
          UNUM_EXPECTED_SKIPS: needs cgroup v1
        run: >
          docker run --rm --init --privileged --cgroupns host --volume /var/lib/docker --volume /var/lib/containerd
          --volume /usr/local/bin/micromamba:/usr/local/bin/micromamba --volume "$PWD:/unum" --workdir /unum
          --env UNUM_EXPECTED_SKIPS swift:6.3-bookworm .ci/run ${LIST:+"$LIST"}
      - if: always()
        run: sudo chown --recursive "$USER" .

  # What the job `lists` leaves out: real arm64 processors, and Kubernetes. Hosted machines have cgroup v2, which
  # .ci/kubernetes does not support.
  containers:
    if: github.event_name == 'schedule'
    strategy:
      fail-fast: false
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: sudo .ci/engine image
      # These machines may lack Chromium and Swift. The lists run those tests on Debian.
      - run: >
          sudo env UNUM_BIN=.build-shipped/unum UNUM_EXPECTED_SKIPS='(chromedriver|swiftc) is not installed'
          .ci/run install dockerfile system alone
      # Kind starts last, because it would slow the other tests.
      - uses: helm/kind-action@v1
        with:
          cluster_name: unum
      - run: |
          docker build --tag unum:test .
          kind load docker-image unum:test --name unum
          kind get kubeconfig --name unum > "$RUNNER_TEMP/kubeconfig"
      - run: >
          sudo env PATH="$PATH" UNUM_TEST_KUBECONFIG="$RUNNER_TEMP/kubeconfig" UNUM_TEST_IMAGE=unum:test
          .ci/run kubernetes kubernetes_nightly

  # Only the libraries: the program uses /proc and Linux's flags for new processes.
  # Nothing has been compiled on a Mac yet.
  macos:
    if: github.event_name == 'schedule'
    runs-on: macos-26
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: swift --version
      - run: for library in Unum UnumHTTP UnumHummingbird UnumClient; do swift build --target "$library"; done
