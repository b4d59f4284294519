# Publishes a tag: the image, and the files of `deploy/package`, for x86-64 and arm64. `.ci/release` does the work, and
# refuses a tag that is not the program's version, and a program other than the one that the system tests have just run.
#
# .github/RELEASING.md says what the tests cover.
name: release

on:
  push:
    tags: ['**']

permissions:
  contents: read

env:
  REGISTRY: ${{ vars.REGISTRY }}

jobs:
  # The build runs other people's code, so it may not write anything.
  build:
    strategy:
      matrix:
        include:
          - {architecture: amd64, machine: ubuntu-24.04}
          - {architecture: arm64, machine: ubuntu-24.04-arm}
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: sudo .ci/engine image
      # The libraries are resolved anew, so no earlier check has seen this program.
      # These machines may lack Chromium and Swift. The lists run those tests on Debian.
      - run: >
          sudo env UNUM_BIN=.build-shipped/unum UNUM_EXPECTED_SKIPS='(chromedriver|swiftc) is not installed'
          .ci/run install dockerfile system alone
      - run: .ci/release build "$GITHUB_REF_NAME" "$RUNNER_TEMP/release"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.architecture }}
          path: ${{ runner.temp }}/release
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          path: ${{ runner.temp }}/release
      - run: docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
      - run: .ci/release publish "$GITHUB_REF_NAME" "$RUNNER_TEMP/release"
