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
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: debian:12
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
          - name: PostgreSQL 15
            arguments: test
          - name: PostgreSQL 16
            arguments: test
            postgresql: 16
          - name: PostgreSQL 17
            arguments: test
            postgresql: 17
          - name: PostgreSQL 18
            arguments: test
            postgresql: 18
          - name: Slow suites
            arguments: test-full
          - name: clang
            packages: clang
            arguments: check CC=clang
          - name: ASan and UBSan
            arguments: test SANITIZE=1
          - name: Fuzzing
            arguments: fuzz FUZZ_SECONDS=20
            artifact: build-fuzz/artifacts
          - name: Coverage
            arguments: coverage
            artifact: build-coverage/report
          - name: Packages
            arguments: dist
            artifact: build/dist
    steps:
      - name: Install Git and make
        run: apt-get update && apt-get install -y ca-certificates git make ${{ matrix.packages }}
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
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
