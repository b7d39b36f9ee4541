name: dev
description: Runs ./dev as root, with the compiled dependencies of an earlier run. Results and logs are in /var/cache/belay.
inputs:
  arguments: {description: The arguments of ./dev, required: true}
  minutes: {description: "When to stop it. Less than the job's limit, so that the logs are still uploaded", required: true}
  cache: {description: The name of the cache. Jobs that need different builds use different names, required: true}
  seed: {description: "Chooses the samples. By default, the commit's time does", default: ""}
runs:
  using: composite
  steps:
    - name: Make room on the disk
      shell: bash
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
    - shell: bash
      run: sudo apt-get update && sudo apt-get install -y debian-archive-keyring
    - uses: actions/cache@v4
      with:
        path: ~/builds
        key: ${{ inputs.cache }}-${{ runner.arch }}-${{ hashFiles('Cargo.*', 'rust-toolchain.toml', 'lab/**/*.sum') }}
    - shell: bash
      env: {ARGUMENTS: "${{ inputs.arguments }}", MINUTES: "${{ inputs.minutes }}", SEED: "${{ inputs.seed }}"}
      run: |
        read -ra arguments <<<"$ARGUMENTS"
        sudo BELAY_CACHE=/var/cache/belay BELAY_SEED="$SEED" CARGO_TARGET_DIR=~/builds/rust GOCACHE=~/builds/go \
          timeout "${MINUTES}m" ./dev "${arguments[@]}"
        # The cache is saved without root.
        sudo chown -R "$USER" ~/builds
