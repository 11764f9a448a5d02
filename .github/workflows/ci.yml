# Runs .ci/run. For a tag such as v0.3.0, it runs each part of `.ci/run full` as a job, and then attaches the packages and images to the run.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(github.ref_type == 'tag' && '["lint", "test", "infra", "package", "upgrade", "chaos-long", "chaos-gateway", "chaos-parking", "chaos-worker", "chaos-simulation"]' || '["everyday"]') }}
    env:
      RUST_VERSION: 1.95.0
      # Ubuntu has Chromium only as a snap, so the tests use the runner's Chrome.
      CHROMIUM: /usr/bin/google-chrome
    steps:
      - uses: actions/checkout@v6.0.2
        with:
          persist-credentials: false
          # This part builds the previous release from its commit.
          fetch-depth: ${{ matrix.part == 'upgrade' && '0' || '1' }}
      - name: Check that the tag matches the version
        if: github.ref_type == 'tag'
        run: |
          version=$(infra/package/version.sh)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml and CHANGELOG.md give the version $version."
            exit 1
          fi
      - name: Free disk space for the build
        run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet /opt/hostedtoolcache/CodeQL
      - name: Install bubblewrap, and allow the user namespaces that it needs
        run: |
          . scripts/install.sh
          apt_install "which starts the image without a container engine" bubblewrap
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Install Rust
        run: |
          rustup toolchain install "$RUST_VERSION" --no-self-update --profile minimal \
            --component clippy,rustfmt --target wasm32-unknown-unknown
          rustup default "$RUST_VERSION"
      - uses: actions/setup-python@v6.1.0
        with:
          python-version: 3.11.9
      - uses: actions/setup-node@v6.4.0
        with:
          node-version: 20.20.2
          package-manager-cache: false
      - uses: hashicorp/setup-terraform@v4.0.0
        with:
          terraform_version: 1.11.4 # infra/tests/lib.sh requires this version.
          terraform_wrapper: false
      # A cache entry cannot be updated, and the records of passed steps change with each commit.
      - uses: actions/cache@v5.0.5
        if: github.ref_type != 'tag'
        with:
          path: |
            ~/.cache/hookgate-build
            ~/.cargo/.crates.toml
            ~/.cargo/.crates2.json
            ~/.cargo/bin/cargo-deny
            ~/.cargo/registry
          key: build-${{ env.RUST_VERSION }}-${{ github.sha }}
          restore-keys: build-${{ env.RUST_VERSION }}-
      - run: .ci/run
        if: github.ref_type != 'tag'
      - run: .ci/run full ${{ matrix.part }}
        if: github.ref_type == 'tag'

  packages:
    if: github.ref_type == 'tag'
    needs: check
    runs-on: ubuntu-24.04
    # The packages require the C library of the build machine or a newer one, so they are built on Debian 12.
    container: rust:1.95.0-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6.0.2
        with:
          persist-credentials: false
      - name: Let the container's user read the commit's date
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make package
      - uses: actions/upload-artifact@v6.0.0
        with:
          name: packages
          path: target/package
          if-no-files-found: error

  images:
    if: github.ref_type == 'tag'
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6.0.2
        with:
          persist-credentials: false
      - name: Build the image, and check that it starts
        run: |
          version=${GITHUB_REF_NAME#v}
          docker build --tag "hookgate:$version" .
          docker run --rm --read-only --network none "hookgate:$version" --version
          mkdir -p target/images
          docker save "hookgate:$version" | gzip >"target/images/hookgate-$version.tar.gz"
      - uses: actions/upload-artifact@v6.0.0
        with:
          name: images
          path: target/images
          if-no-files-found: error
