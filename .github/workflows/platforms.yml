# Tries a developer's first steps on Windows and macOS. The release does not wait for this workflow, because only Linux is
# supported in production. See docs/internals/releasing.md.
name: Windows and macOS

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  develop:
    name: ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: windows-2025, command: mufakat-windows }
          - { runner: macos-15, command: mufakat }
          - { runner: macos-15-intel, command: mufakat }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    env:
      DO_NOT_TRACK: "1"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The whole history, as in a developer's clone.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
      - run: npm ci
        id: install
      - run: npm test
      # These steps run after a failed test too, so that one run shows all that is broken.
      - run: npm run demo
        if: ${{ !cancelled() && steps.install.outcome == 'success' }}
      - name: Run the commands from the installed package
        if: ${{ !cancelled() && steps.install.outcome == 'success' }}
        shell: bash
        env:
          COMMAND: ${{ matrix.command }}
        run: |
          mkdir "../my app"
          npm pack --pack-destination "../my app"
          cd "../my app"
          echo '{}' >package.json
          npm install ./mufakat-*.tgz
          mufakat() { npx --no -- "$COMMAND" "$@"; }
          mufakat version
          # The runner stops the cluster when the job ends.
          mufakat up >up.log 2>&1 &
          trap 'cat up.log' EXIT
          for port in 8001 8002 8003; do
            curl --fail --silent --show-error --retry 120 --retry-delay 1 --retry-all-errors "http://127.0.0.1:$port/readyz"
          done
          export MUFAKAT_URL=http://127.0.0.1:8001
          mufakat status
          echo 'process.exit(7)' >job.js
          code=0
          mufakat lock run report -- node job.js || code=$?
          test "$code" = 7
