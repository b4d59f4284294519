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
# A linter checks this file, and a test checks that it leaves out no check. It has not run on a hosted machine yet, so
# the first run may show that something is missing there.
name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  # The image's label names it.
  UNUM_SOURCE: ${{ github.server_url }}/${{ github.repository }}

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: ${{ matrix.image || 'swift:6.3' }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: tests
            run: .ci/run tools lint rules tests
          - name: release, seeds, smoke
            run: .ci/run tools release seeds smoke
          - name: page
            image: swift:6.3-bookworm
            run: .ci/run tools release page alerts
          - name: counters
            image: swift:6.3-bookworm
            run: .ci/run tools counters
          - name: mutants
            run: .ci/run tools mutants
          - name: fuzz
            run: .ci/run tools fuzz
          - name: address sanitizer
            run: .ci/run tools asan
          - name: thread sanitizer
            run: .ci/run tools tsan
    steps:
      - uses: actions/checkout@v4
      - run: ${{ matrix.run }}

  containers:
    name: containers, manifests, chaos
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      # Without an engine the steps below would leave out containers and pass. Here they are what the job is for.
      - run: sudo .ci/engine
      # Chaos needs root to drop and delay packets. For runs without an engine, the program comes from the image.
      - run: sudo --preserve-env=UNUM_SOURCE Tests/Deploy/run tools files units image network tutorial unreachable
      - run: sudo Tests/Deploy/run compose pods proxy canaries chaos_engine chaos_netns monitored tests_in_image

  arm64:
    name: the image on arm64
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: sudo .ci/engine
      - run: sudo --preserve-env=UNUM_SOURCE Tests/Deploy/run image

  planted:
    name: planted bugs, port mappings, seals, the next version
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
