name: nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        part: [1/8, 2/8, 3/8, 4/8, 5/8, 6/8, 7/8, 8/8]
    steps:
      # Some stages build the released commits.
      - uses: actions/checkout@v6
        with: {persist-credentials: false, fetch-depth: 0}
      - name: Make room on the disk
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      - run: sudo apt-get update && sudo apt-get install -y debian-archive-keyring
      # The seed gives each night other samples, even without a new commit.
      - run: sudo BELAY_CACHE=/var/cache/belay BELAY_SEED="$GITHUB_RUN_NUMBER" timeout 225m ./dev test --part ${{ matrix.part }}
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: test-${{ strategy.job-index }}
          path: |
            /var/cache/belay/results/
            /var/cache/belay/logs/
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
