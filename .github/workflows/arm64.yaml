# make test-all runs the NEON kernels in an emulator, which says nothing about their speed.
name: arm64

on:
  push:
    branches: [main]
    paths: [kernel/**, .github/workflows/arm64.yaml]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  kernels:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04-arm, macos-latest, windows-11-arm]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26" # go.mod names the oldest version that works, which lacks later fixes
          check-latest: true
      - name: Check the bits
        run: go test ./kernel/ref ./kernel/cpu/...
      - name: Measure
        run: |
          go build -o build/ ./cmd/shoal
          {
            build/shoal version
            build/shoal bench kernels
            build/shoal bench step --run examples/digits.yaml
          } | sed 's/^/    /' | tee -a "$GITHUB_STEP_SUMMARY"
