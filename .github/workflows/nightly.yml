name: nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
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
      - name: Make room on the disk
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      # It ends before the job does, so that the logs are still uploaded.
      - run: sudo BELAY_CACHE=/var/cache/belay timeout 80m ./dev nightly this-machine ${{ matrix.from }} ${{ matrix.to }} ${{ matrix.setup }}
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.from }}-to-${{ matrix.to }}-${{ matrix.setup }}-${{ matrix.runner }}
          path: |
            /var/cache/belay/nightly/
            /var/cache/belay/logs/
