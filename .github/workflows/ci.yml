# Runs the gate for each change. The nightly run and the release call this workflow with .ci/full.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      script:
        description: .ci/run or .ci/full
        type: string
        required: true
      seeds:
        description: The number of simulated runs in .ci/full
        type: number
        default: 200

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.script == '.ci/full' && 300 || 45 }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
          init-shell: none
      # The script installs Debian's packages, and needs root for network namespaces, mounts and its own Docker daemon.
      # /tmp is a volume because that daemon cannot keep its layers on the container's overlay file system.
      - name: Run the script on Debian
        env:
          SCRIPT: ${{ inputs.script || '.ci/run' }}
          MUFAKAT_SIM_SEEDS: ${{ inputs.seeds || 200 }}
        run: |
          docker run --rm --init --privileged --cgroupns host --shm-size 6g --env SCRIPT --env MUFAKAT_SIM_SEEDS \
            --volume /tmp \
            --volume "$PWD:/checkout:ro" \
            --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro" \
            node:26-bookworm sh -c 'micromamba create -y -q -p /opt/python -c conda-forge "python=$(cat /checkout/.python-version)" &&
              ln -s /opt/python/bin/python3 /usr/local/bin/ && cp -R /checkout /mufakat && exec "/mufakat/$SCRIPT"'
