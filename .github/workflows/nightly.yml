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
      # The seed gives each night other samples, even without a new commit.
      - uses: ./.github/actions/dev
        with: {arguments: "test --part ${{ matrix.part }}", minutes: 225, cache: test, seed: "${{ github.run_number }}"}
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: test-${{ strategy.job-index }}
          path: |
            /var/cache/belay/results/
            /var/cache/belay/logs/
  official-k3s:
    uses: ./.github/workflows/official-k3s.yml
