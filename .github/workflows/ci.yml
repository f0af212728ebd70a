name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      seeds:
        description: The number of simulated runs
        type: number
        required: true

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
          init-shell: none
      # The script installs Debian's packages, and needs root for network namespaces, mounts and its own Docker daemon.
      # /tmp is a volume because that daemon cannot keep its layers on the container's overlay file system.
      - name: Run .ci/run on Debian
        env:
          MUFAKAT_SIM_SEEDS: ${{ inputs.seeds || 200 }}
        run: |
          docker run --rm --init --privileged --cgroupns host --shm-size 6g --env MUFAKAT_SIM_SEEDS \
            --volume /tmp \
            --volume "$PWD:/checkout:ro" \
            --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro" \
            node:20-bookworm sh -c 'cp -R /checkout /mufakat && exec /mufakat/.ci/run'
