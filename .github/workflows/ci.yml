name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    if: github.event_name != 'schedule'
    name: ${{ matrix.part }}
    runs-on: ubuntu-latest
    # The scripts install Debian's packages, and some tests mount file systems.
    container: &debian
      image: golang:1.27-bookworm
      options: --init --privileged --tmpfs /dev/shm:rw,exec,size=8g
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        part: [test, mysql, race, lint]
    steps:
      - &checkout
        uses: actions/checkout@v4
        with:
          fetch-depth: 0 # make compat builds the last release, and the job changed needs its base
          persist-credentials: false
      - &trust
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/golangci-lint
          key: go-${{ matrix.part }}-${{ hashFiles('**/go.sum') }}
          restore-keys: go-${{ matrix.part }}-
      - uses: mamba-org/setup-micromamba@v2
      - &node
        uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: .ci/run ${{ matrix.part }}

  # This does nothing while the version has the suffix -dev.
  release:
    needs: ci
    if: github.event_name == 'push' && !github.event.repository.fork
    permissions:
      contents: write
    uses: ./.github/workflows/release.yml
    secrets:
      RELEASE_TOKEN: ${{ secrets.RELEASE_TOKEN }}

  changed:
    if: github.event_name == 'pull_request' || github.event_name == 'push'
    runs-on: ubuntu-latest
    container: *debian
    timeout-minutes: 360
    steps:
      - *checkout
      - *trust
      - uses: mamba-org/setup-micromamba@v2
      - *node
      - run: make check PART=changed
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}

  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    name: nightly ${{ matrix.part }}
    runs-on: ubuntu-latest
    container: *debian
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        part:
          [drills, databases, upgrade, package, long, all_on_mysql8, all_on_mysql9, all_on_postgresql18,
           regions, s3, broker, alerts, browser, dist, arm64, arm64_short, windows]
    steps:
      - *checkout
      - *trust
      - uses: mamba-org/setup-micromamba@v2
      - *node
      - run: make check PART=${{ matrix.part }}

  vulncheck:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    container: *debian
    timeout-minutes: 30
    steps:
      - *checkout
      - *trust
      - run: make vulncheck
