# Serves the manual of a release on the repository's Pages.
name: Manual

on:
  release:
    types: [released]

permissions:
  contents: read
  id-token: write
  pages: write

jobs:
  pages:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: github-pages
    steps:
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release download "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --pattern '*-manual.tar.gz'
          mkdir _site
          tar --extract --file ./*-manual.tar.gz --strip-components 1 --directory _site
      - uses: actions/upload-pages-artifact@v4
      - uses: actions/deploy-pages@v4
