name: CI

on:
  push:
  pull_request:
  schedule:
    - cron: '17 3 * * 1'

permissions:
  contents: read

concurrency:
  group: ${{ github.ref }}-${{ github.event_name }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  LANG: C.UTF-8

jobs:
  check:
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        # The first three make up .ci/run. Weekly and on a tag, all make up `make check-all`.
        part: >-
          ${{ fromJSON(format('["check check-tidy check-sanitize check-java", "check-slow",
          "check-asserts check-newest-major check-newest-libraries check-oldest-frameworks"{0}]',
          (github.event_name == 'schedule' || startsWith(github.ref, 'refs/tags/v')) &&
          ', "check-mutations", "check-long-tidy", "check-long-scenes", "check-ha", "check-long",
          "check-long-sanitize", "check-long-libraries", "check-majors", "check-platforms",
          "check-threads", "check-model", "check-fuzz", "check-packages"' || '')) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      # --init reaps the orphans of killed servers, which would otherwise seem to be running.
      # PostgreSQL and the differential test use /dev/shm, which has 64 MB by default.
      # Tests read /proc of servers that run as another user, which takes SYS_PTRACE.
      # The soak and the empty Debian for the packages need namespaces of their own.
      options: >-
        --init --shm-size=1g --cap-add=SYS_PTRACE
        ${{ (github.event_name == 'schedule' || startsWith(github.ref, 'refs/tags/v')) && '--privileged' || '' }}
    steps:
      # Without git, the checkout is an archive with no history. It belongs to the runner's user.
      - name: Install git
        run: |
          apt-get update -q
          DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends git ca-certificates
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # tests build earlier releases from the history
          persist-credentials: false
      # Debian has no micromamba. scripts/deps needs it for other PostgreSQL majors, Pythons and Go.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run ${{ matrix.part }}
        env:
          CUTS: ${{ (github.event_name == 'schedule' || startsWith(github.ref, 'refs/tags/v')) && 'no' || 'yes' }}

  wheels:
    if: github.event_name == 'schedule' || startsWith(github.ref, 'refs/tags/v')
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: debian:12
    steps:
      - run: apt-get update -q && apt-get install -y -q --no-install-recommends bzip2 ca-certificates
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: scripts/deps cross
      - run: make -s -j"$(nproc)" package-clients PLATFORMS='darwin-arm64 darwin-x64'
      - uses: actions/upload-artifact@v4
        with:
          name: macos-wheels
          path: build/packages/*macosx*.whl
          if-no-files-found: error

  # The only place where a macOS library runs.
  macos:
    needs: wheels
    runs-on: macos-14
    timeout-minutes: 30
    defaults:
      run:
        shell: bash -el {0}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: macos-wheels
          path: wheels
      # The system's Python cannot load SQLite extensions.
      - uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: test
          create-args: python=3.12 pip
      - run: |
          pip install --no-index --find-links wheels fencedb
          FENCE_EXTENSION=$(python -c 'import fencedb; print(fencedb.loadable_path())') \
            python regress/conformance/run.py

  packages:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: debian:12
    steps:
      - run: apt-get update -q && apt-get install -y -q --no-install-recommends bzip2 ca-certificates
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: scripts/deps packages  # installs make, too
      - name: The tag is the version in the Makefile
        run: test "$GITHUB_REF_NAME" = "v$(make -s print-VERSION)"
      - run: make packages
      - uses: actions/upload-artifact@v4
        with:
          name: fence-${{ github.ref_name }}
          path: build/packages/
          if-no-files-found: error
