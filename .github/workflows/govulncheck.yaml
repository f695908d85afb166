name: govulncheck

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: 23 5 * * 1 # vulnerabilities are also found in code that hasn't changed

permissions:
  contents: read

jobs:
  govulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26" # go.mod names the oldest version that works, which lacks later fixes
          check-latest: true
      - run: go install golang.org/x/vuln/cmd/govulncheck@v1.11.0
      - run: govulncheck ./...
      - run: govulncheck ./...
        working-directory: scripts
