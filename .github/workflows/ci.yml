# Runs the steps of `.ci/run` in two parts. Containers publish ports on the machine, and a job inside of a container
# does not see those. So the system tests run on the machine itself, with the program out of the image. All that needs
# Swift runs in a container of Debian 12, because the limits of `counters` were measured with its C library.
#
# This file has not run on a hosted machine yet, so the first run may show that something is missing there.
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
  swift:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: swift:6.3-bookworm
      # For network namespaces.
      options: --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          # The step `api` needs the history and the tags.
          fetch-depth: 0
      # In a container, the clone belongs to another user.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # The step `install` brings actionlint with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # Ubuntu has no Chromium, so the system tests run here too, but for those with containers.
      - if: github.event_name != 'schedule'
        run: .ci/run install lint tests docs release trials counters system builds api
      - if: github.event_name == 'schedule'
        run: .ci/run install models histories mutants fuzz tsan asan

  containers:
    strategy:
      fail-fast: false
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      # Without an engine the tests would skip themselves. Here they are what the job is for.
      - run: sudo .ci/engine
      - if: github.event_name != 'schedule'
        run: sudo .ci/run install release system
      - if: github.event_name == 'schedule'
        run: sudo .ci/run install image
      # These machines have cgroup v2, which .ci/kubernetes does not know. Kind starts last, because it would slow the
      # other tests.
      - uses: helm/kind-action@v1
        with:
          cluster_name: unum
      - run: |
          docker build --tag unum:test .
          kind load docker-image unum:test --name unum
          kind get kubeconfig --name unum > "$RUNNER_TEMP/kubeconfig"
      - env:
          STEP: ${{ github.event_name == 'schedule' && 'kubernetes_nightly' || 'kubernetes' }}
        run: >
          sudo env PATH="$PATH" UNUM_TEST_KUBECONFIG="$RUNNER_TEMP/kubeconfig" UNUM_TEST_IMAGE=unum:test .ci/run "$STEP"
