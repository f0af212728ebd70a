# Runs every test each night, with fresh seeds. See docs/internals/testing.md.
name: Full run

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    uses: ./.github/workflows/ci.yml
    with:
      script: .ci/full
