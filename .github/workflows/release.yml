name: release
on:
  push: {tags: ["v*"]}
permissions: {contents: write}
jobs:
  official-k3s:
    permissions: {contents: read}
    uses: ./.github/workflows/official-k3s.yml
  # The jobs that build a release use no cache, so that no earlier run can influence it.
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    permissions: {contents: read}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - run: cargo build --locked --release --bin belay
      - run: xtask/scripts/try-on-macos target/release/belay
      - uses: actions/upload-artifact@v4
        with: {name: macos, path: target/release/belay}
  release:
    needs: [official-k3s, macos]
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
      - uses: actions/download-artifact@v4
        with: {name: macos, path: "${{ runner.temp }}/macos"}
      - run: sudo BELAY_MACOS_BINARY="$RUNNER_TEMP/macos/belay" ./dev release "$GITHUB_REF_NAME" "$RUNNER_TEMP/key" "$RUNNER_TEMP/out"
      - env: {GH_TOKEN: "${{ github.token }}"}
        run: awk '/^## / {n++} n == 1' CHANGELOG.md | gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file - "$RUNNER_TEMP"/out/*/*
