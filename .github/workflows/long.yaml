name: long

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  parts:
    runs-on: ubuntu-latest
    outputs:
      list: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: echo "parts=$(make long-parts | jq -Rc 'split(" ")')" >>"$GITHUB_OUTPUT"

  long:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.list) }}
    name: ${{ matrix.part }}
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
      - run: make install-needs ${{ matrix.part }}
