# Runs the tests that take too long for a pull request. Each target gets its own machine, because some
# long tests measure time or memory.
name: nightly

on:
  schedule:
    - cron: 17 2 * * *
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        target: [test-long, test-engine, test-race, test-postgres, fuzz]
    uses: ./.github/workflows/check.yml
    with:
      target: ${{ matrix.target }}
