# Attaches the packages to the release of a tag such as v0.10.0, and creates that release if there is none.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: write

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          # The packages carry this Node, so it is the latest of a line that still gets fixes.
          node-version: 24
          check-latest: true
          package-manager-cache: false
      - run: .ci/packages "$GITHUB_REF_NAME" "$RUNNER_TEMP/packages"
      - run: |
          gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --verify-tag --notes 'See CHANGELOG.md.'
          gh release upload "$GITHUB_REF_NAME" --clobber "$RUNNER_TEMP"/packages/*
        env:
          GH_TOKEN: ${{ github.token }}
