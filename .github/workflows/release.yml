name: release
on:
  push: {tags: ["v*"]}
permissions: {contents: write}
jobs:
  release:
    runs-on: ubuntu-24.04
    environment: release
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - name: Make room on the disk
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      - run: sudo apt-get update && sudo apt-get install -y debian-archive-keyring
      - env: {MINISIGN_KEY: "${{ secrets.MINISIGN_KEY }}"}
        run: printenv MINISIGN_KEY | install -m 600 /dev/stdin "$RUNNER_TEMP/key"
      - run: sudo ./dev release "$GITHUB_REF_NAME" "$RUNNER_TEMP/key" "$RUNNER_TEMP/out"
      - env: {GH_TOKEN: "${{ github.token }}"}
        run: awk '/^## / {n++} n == 1' CHANGELOG.md | gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file - "$RUNNER_TEMP"/out/*/*
