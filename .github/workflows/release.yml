name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

env:
  TAG: ${{ github.ref_name }}
  REGISTRY: ghcr.io/${{ github.repository_owner }}
  SOURCE: ${{ github.server_url }}/${{ github.repository }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  # Each architecture builds on its own kind of machine, so that its files are tested, too.
  dist:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1  # v7.0.1
        with:
          persist-credentials: false
      - run: make release-notes
      - uses: ./.github/actions/setup
      - run: sudo --preserve-env env "PATH=$PATH" make dist
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a  # v7.0.1
        with:
          name: ${{ matrix.runner }}
          path: target/dist/bellwether-*/*
          if-no-files-found: error

  publish:
    needs: [ci, dist]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1  # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c  # v8.0.1
        with:
          path: target/built
      - run: make publish BUILT='target/built/*/bellwether-*'
        env:
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_TOKEN: ${{ github.token }}
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6  # v4.2.2
        with:
          subject-checksums: target/publish/subjects
      - run: make release
        env:
          GH_TOKEN: ${{ github.token }}
