# Does what .ci/run does, on a fresh machine for each push and pull request.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests make network namespaces, mounts and chroots; io_uring is forbidden by the engine's usual profile.
    container:
      image: swift:6.3.1-bookworm
      options: --privileged
    steps:
      - name: Install git, so that the checkout has a history
        run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git iproute2 python3-pip sudo
      - uses: actions/checkout@v5
      - name: Trust the checkout, which belongs to another account
        run: for path in "$GITHUB_WORKSPACE" "$GITHUB_WORKSPACE/.git"; do git config --global --add safe.directory "$path"; done
      - uses: actions/cache@v4
        with:
          path: ~/.cache/strata/ci/.build/repositories
          key: dependencies-${{ hashFiles('Package.swift') }}
      - run: .ci/run
