# Publishes the commit that `npm run release` has made, once it is tagged. See docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

concurrency: release

jobs:
  test:
    uses: ./.github/workflows/ci.yml
    with:
      script: .ci/full
      seeds: 2000

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - run: npm ci
      - run: npm run release -- "${GITHUB_REF_NAME#v}" --tagged
      - uses: actions/upload-artifact@v5
        with:
          name: release
          path: dist/release
          if-no-files-found: error

  # Only this job may publish, and it runs no code of the project or its dependencies.
  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/setup-node@v5
        with:
          # Staged publishing needs npm 11.15 or later.
          node-version: 24
          check-latest: true
      - uses: actions/download-artifact@v5
        with:
          name: release
      - run: sha256sum --check --strict SHA256SUMS
      - uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: SHA256SUMS
      - name: Publish the npm packages
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          version=${GITHUB_REF_NAME#v}
          # A package that does not exist yet can have no trusted publisher. A token stages it, and a maintainer approves it.
          if [ -n "$NPM_TOKEN" ]; then
            registry=$(npm config get registry)
            echo "${registry#*:}:_authToken=\${NPM_TOKEN}" >>~/.npmrc
          fi
          for file in ./mufakat-*-"$version".tgz "./mufakat-$version.tgz"; do
            name=$(tar -xzOf "$file" package/package.json | node -p 'JSON.parse(fs.readFileSync(0)).name')
            integrity=sha512-$(openssl dgst -sha512 -binary "$file" | openssl base64 -A)
            # A version can be published only once, so a repeated job skips the files that have already arrived.
            if [ "$(npm view "$name@$version" dist.integrity 2>/dev/null)" = "$integrity" ]; then
              continue
            elif [ -z "$NPM_TOKEN" ]; then
              npm publish "$file" --provenance --access public
            elif [[ $(npm stage list "$name" --json) != *"$(sha1sum "$file" | cut -c1-40)"* ]]; then
              npm stage publish "$file" --provenance --access public
            fi
          done
      - name: Publish the executables
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release create "$GITHUB_REF_NAME" ./* --verify-tag --title "mufakat ${GITHUB_REF_NAME#v}" \
            --notes "The [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md) lists the changes."
