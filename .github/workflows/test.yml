# Runs .ci/run on Debian 12, with the oldest Node that flannelette supports, and looks for known vulnerabilities.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      image: node:20-bookworm
      # The tests make namespaces and devices, and check that no process is left.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # The tests build two releases, and need nothing else of the history.
      - run: |
          grep -oP "commit: '\K[0-9a-f]+" test/support/compat/releases.ts | uniq | xargs git fetch --depth 1 origin
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      # The container shares Ubuntu's kernel, which restricts user namespaces. Their tests would be skipped, and .ci/run fails on a skip.
      - run: |
          setting=/proc/sys/kernel/apparmor_restrict_unprivileged_userns
          if [ -e $setting ]; then echo 0 >$setting; fi
      - run: .ci/run

  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          package-manager-cache: false
      # The build bundles several of the devDependencies into the program, so they are checked too.
      - run: npm audit --package-lock-only
