name: Full tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-26.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build the released commits.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
        with:
          cache: full
      - run: make test-full ALL=1 SHARD=${{ matrix.shard }}/${{ strategy.job-total }}

  simulate:
    runs-on: ubuntu-26.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/prepare
        with:
          cache: simulation
      - run: make simulate
