# Looks for known vulnerabilities in the npm packages. It is apart from CI, because advisories appear without a commit.
name: Audit

on:
  schedule:
    - cron: '17 5 * * 1'
  pull_request:
    paths: [package-lock.json]

permissions:
  contents: read

jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # What is bundled into the program, such as libp2p, stands under devDependencies.
      - run: npm audit --package-lock-only --include=dev --include=optional
