# Drafts a release for a tag. docs/internals/releasing.md lists the settings that it needs.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: The tag names this version, and the changelog calls it released
        run: |
          test "$GITHUB_REF_NAME" = "v$(jq --raw-output .version package.json)"
          grep --max-count 1 '^## ' CHANGELOG.md | grep --invert-match unreleased
      - run: .ci/in-debian npm ci --ignore-scripts
      - name: Build, compare, try and sign
        env:
          PUBLISHER_KEY: ${{ secrets.PUBLISHER_KEY }}
          URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
        run: |
          trap 'rm -f publisher.key' EXIT
          (umask 077 && printenv PUBLISHER_KEY >publisher.key)
          .ci/in-debian npm run release -- --key publisher.key --url "$URL" --out .cache/published
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk '/^## /{n++} n==1' CHANGELOG.md |
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file - .cache/published/*
