name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1  # v7.0.1
        with:
          # The upgrade tests build the latest release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      # The Kubernetes nodes need root. On Ubuntu, so do the tests that cut a network.
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run

  # The job above and the release pack their images with crane, and do not run the Dockerfile.
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1  # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: sudo --preserve-env env "PATH=$PATH" make test-image
