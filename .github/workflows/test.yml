name: test
on:
  push: {branches: [main]}
  pull_request:
permissions: {contents: read}
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: test, arguments: test}
          - {name: clusters, arguments: test add-ons three-servers}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: ./.github/actions/dev
        with: {arguments: "${{ matrix.arguments }}", minutes: 80, cache: "${{ matrix.name }}"}
  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: actions/cache@v4
        with:
          path: target
          key: macos-${{ hashFiles('Cargo.*', 'rust-toolchain.toml') }}
      - run: cargo build --locked --bin belay
      - run: xtask/scripts/try-on-macos target/debug/belay
