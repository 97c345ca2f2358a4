# CI calls this workflow once a commit of main has passed. Started by hand, it tags the earlier releases.
# docs/internals/releasing.md has the procedure, and says when the secret RELEASE_TOKEN is needed.
name: Release

on:
  workflow_call:
    secrets:
      RELEASE_TOKEN:
        required: false
  workflow_dispatch:

permissions:
  contents: write

env:
  GIT_COMMITTER_NAME: github-actions[bot]
  GIT_COMMITTER_EMAIL: 41898282+github-actions[bot]@users.noreply.github.com

jobs:
  publish:
    if: github.event_name == 'push' # a called workflow sees the event of its caller
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - &checkout
        uses: actions/checkout@v4
        with:
          fetch-depth: 0 # with all tags
          persist-credentials: false
      - id: prepare
        run: |
          tag=$(scripts/release.sh prepare)
          echo "tag=$tag" >>"$GITHUB_OUTPUT"
      - if: steps.prepare.outputs.tag != ''
        uses: actions/setup-go@v5
        with:
          go-version: "1.27" # go.mod names 1.27.0, which lacks the later security fixes
          check-latest: true
          cache: false
      - if: steps.prepare.outputs.tag != ''
        run: make dist
      - if: steps.prepare.outputs.tag != ''
        env: &token
          GH_TOKEN: ${{ secrets.RELEASE_TOKEN || github.token }}
        run: |
          gh auth setup-git
          scripts/release.sh publish

  tag-earlier:
    if: github.event_name == 'workflow_dispatch' && github.ref == 'refs/heads/main'
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - *checkout
      - env: *token
        run: |
          gh auth setup-git
          scripts/release.sh tag-earlier
