name: Nightly

on:
  schedule:
    - cron: 17 2 * * *
  workflow_dispatch:

permissions:
  contents: read

jobs:
  make:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {target: advisories, runner: ubuntu-24.04}
          - {target: soak DURATION=2h, runner: ubuntu-24.04}
          - {target: fuzz DURATION=15m, runner: ubuntu-24.04}
          - {target: dist, runner: ubuntu-24.04}
          - {target: dist, runner: ubuntu-24.04-arm}
          - {target: image IMAGE_BUILDER='docker build --platform linux/arm64', runner: ubuntu-24.04}
    runs-on: ${{ matrix.runner }}
    # The last round of the soak may start just before its two hours end.
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1  # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: sudo --preserve-env env "PATH=$PATH" make ${{ matrix.target }}
      # A fuzzer's failure can be repeated only with the input that it has saved.
      - if: failure() && startsWith(matrix.target, 'fuzz')
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a  # v7.0.1
        with:
          name: fuzzer-input
          path: target/fuzzers/*/*-*
