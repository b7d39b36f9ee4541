name: nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  upgrade:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix: {from: [patch, minor], to: [stable, latest]}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - name: Make room on the disk
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      - run: sudo BELAY_CACHE=/var/cache/belay ./dev nightly this-machine ${{ matrix.from }} ${{ matrix.to }}
      - if: always()
        uses: actions/upload-artifact@v7
        with: {name: "${{ matrix.from }}-to-${{ matrix.to }}", path: /var/cache/belay/nightly/*/*.html}
