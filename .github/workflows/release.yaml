name: release

on:
  push:
    tags: [v*]

permissions:
  contents: write

jobs:
  archives:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26" # go.mod names the oldest version that works, which lacks later fixes
          check-latest: true
          cache: false # a release is built from the sources alone
      - run: make dist
      - name: Attach the archives to the tag
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          if gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1; then
            gh release upload "$GITHUB_REF_NAME" build/dist/* --clobber
          else
            gh release create "$GITHUB_REF_NAME" build/dist/* --verify-tag --notes "Built with $(go env GOVERSION)."
          fi
