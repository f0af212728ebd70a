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
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
      - run: npm ci
      - run: npm run release -- "${GITHUB_REF_NAME#v}" --tagged
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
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
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          # Staged publishing needs npm 11.15 or later.
          node-version: 26
          check-latest: true
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
      - run: sha256sum --check --strict SHA256SUMS
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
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
