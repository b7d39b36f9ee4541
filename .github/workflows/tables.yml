name: tables
on:
  schedule: [{cron: "43 4 * * 1"}]
  workflow_dispatch:
permissions: {contents: write, pull-requests: write}
jobs:
  renew:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      # Runners share their addresses, and so GitHub's limit for requests without a token.
      - env: {GH_TOKEN: "${{ github.token }}"}
        run: gh api 'repos/k3s-io/k3s/releases?per_page=100' >"$RUNNER_TEMP/releases.json"
      - shell: bash
        run: sudo K3S_RELEASES="file://$RUNNER_TEMP/releases.json" ./dev tables | tee "$RUNNER_TEMP/notes"
      - env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          git diff --quiet && exit
          git switch -c "tables-$GITHUB_RUN_ID"
          git -c user.name=github-actions -c user.email=github-actions@users.noreply.github.com \
            commit -am "Renew the tables of feature gates, add-ons, releases and advisories" -m "$(cat "$RUNNER_TEMP/notes")"
          gh auth setup-git
          git push -u origin HEAD
          gh pr create --fill
