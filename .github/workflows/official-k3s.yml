# Runs README's commands against official K3s binaries, each night and before each release.
name: official-k3s
on: workflow_call
permissions: {contents: read}
jobs:
  upgrade:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          - {from: patch, to: stable, setup: default, runner: ubuntu-24.04}
          - {from: minor, to: stable, setup: bundled-bin, runner: ubuntu-24.04}
          - {from: minor, to: stable, setup: etcd, runner: ubuntu-24.04}
          - {from: patch, to: stable, setup: hardened, runner: ubuntu-24.04}
          - {from: patch, to: latest, setup: bundled-bin, runner: ubuntu-24.04}
          - {from: minor, to: latest, setup: default, runner: ubuntu-24.04}
          - {from: patch, to: stable, setup: bundled-bin, runner: ubuntu-24.04-arm}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: ./.github/actions/dev
        with: {arguments: "nightly this-machine ${{ matrix.from }} ${{ matrix.to }} ${{ matrix.setup }}", minutes: 80, cache: official-k3s}
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.from }}-to-${{ matrix.to }}-${{ matrix.setup }}-${{ matrix.runner }}
          path: |
            /var/cache/belay/nightly/
            /var/cache/belay/logs/
