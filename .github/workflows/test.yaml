name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

defaults:
  run:
    shell: bash

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        include: # together, what .ci/run does on one machine
          - {name: unit, targets: wasm test check-unit ARGS=-shuffle=on REPORT=strict-report}
          - {name: e2e, targets: check-processes}
          - {name: race, targets: check-race}
          - {name: browser, targets: check-tabs check-page}
          - {name: lint and platforms, targets: lint platforms}
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # scripts/needs.sh installs Debian's packages, and only a privileged root can make the tests' networks.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --shm-size 2g
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5 # Debian's is too old for the peer
        with:
          node-version: 22
      - name: Give root its folders, as git and Firefox demand
        run: chown -R root "$HOME" && git config --system --add safe.directory "$PWD"
      - run: make warm-up ${{ matrix.targets }}

  others:
    strategy:
      fail-fast: false
      matrix:
        include:
          # With CI set, make fails for lack of tools that it can install only on Debian.
          - {os: macos-latest, tests: env -u CI make test-all}
          - {os: windows-latest, tests: go test -short ./...}
    name: ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26" # go.mod names the oldest version that works, which lacks later fixes
          check-latest: true
      - name: Train to the README's hash
        run: |
          hash=$(grep -m 1 '^state hash' README.md)
          go run ./cmd/shoal testnet --run examples/small.yaml --peers 3 --out none | tee "$RUNNER_TEMP/run.txt"
          grep -F "$hash" "$RUNNER_TEMP/run.txt"
      - run: ${{ matrix.tests }}
