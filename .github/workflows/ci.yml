# Runs `.ci/run` in parts, each job on its own machine, so that the whole takes only as long as the slowest part.
#
# The jobs of `checks` use the image swift:6.3. `counters` runs on swift:6.3-bookworm, because its limits were
# measured with the C library of Debian 12, and another one moves them by a few percent.
#
# The part `deploy` of `.ci/run` is split here. Its steps that start containers publish ports on the machine, and a job
# inside of a container does not see those. So they run on the machine itself, which has Docker but need not have Swift.
# The steps that build a changed program need Swift and network namespaces, and run in a privileged
# container. Together these two jobs run every step of Tests/Deploy/run. A third one builds and starts the image on
# arm64.
#
# Every night, two other jobs run `.ci/run nightly`, and the tests in the image.
#
# A linter checks this file, and a test checks that it leaves out no check. It has not run on a hosted machine yet, so
# the first run may show that something is missing there.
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

env:
  # The image's label names it.
  UNUM_SOURCE: ${{ github.server_url }}/${{ github.repository }}

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    name: ${{ matrix.name }}
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: ${{ matrix.image || 'swift:6.3' }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: tests
            run: .ci/run tools lint rules tests docs
          - name: release, example, seeds, smoke
            run: .ci/run tools release example seeds smoke
          - name: page
            image: swift:6.3-bookworm
            run: .ci/run tools release page alerts
          - name: counters
            image: swift:6.3-bookworm
            run: .ci/run tools counters
    steps:
      - uses: actions/checkout@v4
      - run: ${{ matrix.run }}

  containers:
    name: containers, manifests, chaos
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      # Without an engine the steps below would leave out containers and pass. Here they are what the job is for.
      - run: sudo .ci/engine
      # Chaos needs root to drop and delay packets. For runs without an engine, the program comes from the image.
      - run: sudo --preserve-env=UNUM_SOURCE Tests/Deploy/run tools files units image network tutorial unreachable
      - run: sudo Tests/Deploy/run compose pods proxy canaries chaos_engine chaos_netns monitored

  arm64:
    name: the image on arm64
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: sudo .ci/engine
      - run: sudo --preserve-env=UNUM_SOURCE Tests/Deploy/run image

  planted:
    name: planted bugs, port mappings, seals, the next version
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: swift:6.3
      options: --privileged
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends python3-venv
      - run: Tests/Deploy/run tools
      - run: .ci/run tools release mapped sealed system disks
      # Both steps build changed programs, and share a build.
      - run: UNUM_BINARY=.build-shipped/unum Tests/Deploy/run planted upgrade

  nightly:
    name: mutants, fuzzing, sanitizers
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container: swift:6.3
    env:
      # The next job tests the image.
      UNUM_WITHOUT_CONTAINERS: 1
    steps:
      - uses: actions/checkout@v4
      - run: .ci/run nightly

  image:
    name: the tests in the image
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: docker build --target test .
