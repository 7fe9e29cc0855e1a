name: CI

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - run: .ci/in-debian .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: .cache/ci
          include-hidden-files: true

  k3s:
    name: The whole product, with the official k3s
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      MUSTER_TEST_TIME_FACTOR: 3
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/in-debian sh -ec 'npm ci && npm run test:tools && npm run test:whole -- --k3s official'
