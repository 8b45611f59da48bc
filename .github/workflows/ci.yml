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

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # .ci/subjects reads the commits
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
          cache: false # it saves the caches only when go.sum changes
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/go-build
            ~/.cache/staticcheck
            ~/go/pkg/mod
          key: gate-${{ runner.os }}-${{ hashFiles('go.sum', 'spec/sidebyside/go.sum') }}-${{ github.sha }}
          restore-keys: gate-${{ runner.os }}-${{ hashFiles('go.sum', 'spec/sidebyside/go.sum') }}-
      - run: .ci/run

  soak:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the soak builds earlier releases
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: .ci/need chromium chromium
      - run: .ci/need promtool prometheus
      - run: .ci/need wine wine
      - run: make soak DURATION=1h
