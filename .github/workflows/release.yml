# A tag such as v1.2.3 builds the release files, and attaches them to a draft release.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions: {}

env:
  # A newer Clippy has new warnings, which fail the checks. Both workflows name the same version.
  RUST_VERSION: "1.100.1"

defaults:
  run:
    shell: bash

jobs:
  # Dependencies run their build scripts here, so this job can't write to the repository.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install Rust
        run: |
          rustup toolchain install "$RUST_VERSION" --profile minimal --no-self-update
          rustup default "$RUST_VERSION"
      - name: Compare the tag with the version
        run: |
          version=$(cargo metadata --no-deps --format-version 1 |
            jq -r '.packages[] | select(.name == "windlass") | .version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "the tag is $GITHUB_REF_NAME, but Cargo.toml has version $version" >&2
            exit 1
          fi
      - name: Build the static binary, its packages and SHA256SUMS
        run: packaging/build dist
      # `static` and `lookup` need a user namespace, which Ubuntu restricts for all but root.
      - name: Install each package, and rehearse an update with it
        run: |
          packaging/test dist archive deb
          sudo packaging/test dist static lookup
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: dist/
          if-no-files-found: error

  # It builds the tests, as .ci/run does, and runs them with more cases.
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install Rust
        run: |
          rustup toolchain install "$RUST_VERSION" --profile minimal --component clippy --no-self-update
          rustup default "$RUST_VERSION"
      - run: .ci/release-check

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install Rust
        run: |
          rustup toolchain install "$RUST_VERSION" --profile minimal --no-self-update
          rustup default "$RUST_VERSION"
      - run: tests/run --quick

  # The files are for Linux, so a failure on macOS is shown, and does not stop them.
  draft:
    needs: [build, check]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: dist
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" ./* --draft --verify-tag \
            --title "windlass ${GITHUB_REF_NAME#v}" --generate-notes
