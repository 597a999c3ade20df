name: CI

"on":
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  WERROR: 1

jobs:
  make:
    name: ${{ matrix.name }}
    runs-on: ${{ matrix.runner || 'ubuntu-latest' }}
    timeout-minutes: 120
    container:
      image: ${{ matrix.image || 'debian:12' }}
      # The Patroni checker creates network namespaces, and LeakSanitizer uses ptrace.
      options: --init --privileged --shm-size 2g
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: Lint and generated documentation
            arguments: lint
          - name: Documentation site
            arguments: site
            artifact: build/site
          - name: Debian 12 and PostgreSQL 15
            arguments: test
          - name: Debian 13
            arguments: test
            image: debian:13
          - name: Ubuntu 24.04
            arguments: test
            image: ubuntu:24.04
          - name: Debian 13 on arm64
            arguments: test
            image: debian:13
            runner: ubuntu-24.04-arm
          - name: PostgreSQL 16
            arguments: --jobs=1 test test-gate
            postgresql: 16
          - name: PostgreSQL 17
            arguments: --jobs=1 test test-gate
            postgresql: 17
          - name: PostgreSQL 18
            arguments: --jobs=1 test test-gate
            postgresql: 18
          - name: PostgreSQL 19
            arguments: --jobs=1 test test-gate
            postgresql: 19
          - name: All tiers
            arguments: test-full
          - name: Monitoring, Keycloak, managed PostgreSQL and arm64
            arguments: >-
              test-platforms TESTS="$(ls tests/platforms/test_*.py | grep -v -e kubernetes -e distributions | xargs)"
          - name: clang
            packages: clang-22
            arguments: test CC=clang-22
          - name: ASan and UBSan
            arguments: --jobs=1 test test-gate SANITIZE=1
          - name: Fuzzing
            arguments: fuzz FUZZ_SECONDS=20
            artifact: build-fuzz/artifacts
          - name: Coverage
            arguments: coverage
            artifact: build-coverage/report
          - name: Packages
            arguments: dist
            artifact: build/dist
          - name: Packages for Debian 13
            arguments: dist
            image: debian:13
            artifact: build/dist
    steps:
      - name: Install Git and make
        run: apt-get update && apt-get install -y bzip2 ca-certificates git make ${{ matrix.packages }}
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          fetch-depth: 0  # for the commits in RELEASES
      # For GCC, Python, the S3 server and Helm.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/setup-go@v5
        with:
          go-version-file: examples/worker/go/go.mod
          cache: false
      - name: Install the project's packages
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE" && make deps
      # The tests use the newest installed server.
      - name: Install PostgreSQL ${{ matrix.postgresql }} from the PostgreSQL project's repository
        if: matrix.postgresql
        run: |
          /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
          apt-get install -y postgresql-${{ matrix.postgresql }}
      - run: make ${{ matrix.arguments }}
      - uses: actions/upload-artifact@v4
        if: always() && matrix.artifact
        with:
          name: ${{ matrix.name }}
          path: ${{ matrix.artifact }}
          if-no-files-found: ignore
