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
        part: [docs, demo, test, mysql, compat, race, lint]
    steps:
      - &checkout
        uses: actions/checkout@v4
        with:
          fetch-depth: 0 # make compat builds the releases from the history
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

  parts:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - *checkout
      - id: list
        shell: bash
        run: scripts/check.sh list | jq -Rnr '"names=\([inputs])"' >>"$GITHUB_OUTPUT"

  check:
    needs: parts
    name: check ${{ matrix.part }}
    runs-on: ubuntu-latest
    container: *debian
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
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
