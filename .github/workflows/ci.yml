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
          ${{ fromJSON(format('["quick tidy asan", "main", "asserts pg18"{0}]',
          (github.event_name == 'schedule' || startsWith(github.ref, 'refs/tags/v')) &&
          ', "long-tidy", "long-main", "long-scenes", "long-oldest", "long-asserts",
          "long-pg18", "long-asan", "majors", "pg19", "mutants", "ha", "platforms", "threads",
          "model", "races", "fuzz", "packages"' || '')) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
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
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # tests build earlier releases from the history
          persist-credentials: false
      # Debian's toolchains are too old, and scripts/deps needs micromamba for other servers.
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-file: .github/toolchains.yml
          init-shell: none
      - run: echo "$MAMBA_ROOT_PREFIX/envs/toolchains/bin" >>"$GITHUB_PATH"
      - run: .ci/run ${{ matrix.part }}

  wheels:
    if: github.event_name == 'schedule' || startsWith(github.ref, 'refs/tags/v')
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: debian:12
    steps:
      - run: apt-get update -q && apt-get install -y -q --no-install-recommends bzip2 ca-certificates
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Debian's toolchains are too old, and scripts/deps needs micromamba for other servers.
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-file: .github/toolchains.yml
          init-shell: none
      - run: echo "$MAMBA_ROOT_PREFIX/envs/toolchains/bin" >>"$GITHUB_PATH"
      - run: scripts/deps cross
      - run: make -s -j"$(nproc)" package-clients PLATFORMS='darwin-arm64 darwin-x64'
      - uses: actions/upload-artifact@v7
        with:
          name: macos-wheels
          path: build/packages/*macosx*.whl
          if-no-files-found: error

  # The only place where a macOS library runs.
  macos:
    needs: wheels
    runs-on: macos-26
    timeout-minutes: 30
    defaults:
      run:
        shell: bash -el {0}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: macos-wheels
          path: wheels
      # The system's Python cannot load SQLite extensions.
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-name: test
          create-args: python=3.15 pip make
      - run: |
          pip install --no-index --find-links wheels fencedb
          FENCE_EXTENSION=$(python -c 'import fencedb; print(fencedb.loadable_path())') \
            python regress/conformance/run.py
      # Apple's SQLite headers are for a library that loads no extensions.
      - run: make demo CXXFLAGS="-O2 -isystem $CONDA_PREFIX/include"

  packages:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: [check, macos]
    outputs:
      publish: ${{ steps.release.outputs.publish }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: debian:12
    steps:
      - run: apt-get update -q && apt-get install -y -q --no-install-recommends bzip2 ca-certificates
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Debian's toolchains are too old, and scripts/deps needs micromamba for other servers.
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-file: .github/toolchains.yml
          init-shell: none
      - run: echo "$MAMBA_ROOT_PREFIX/envs/toolchains/bin" >>"$GITHUB_PATH"
      - run: scripts/deps packages  # installs make, too
      - id: release
        run: packaging/may-publish "$GITHUB_REF_NAME" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" >>"$GITHUB_OUTPUT"
      - run: make packages
      - uses: actions/upload-artifact@v7
        with:
          name: fence-${{ github.ref_name }}
          path: build/packages/
          if-no-files-found: error

  # Each upload is a job with only its own credentials, so one that fails can be run again alone.
  pypi:
    needs: packages
    if: needs.packages.outputs.publish == 'yes'
    strategy:
      fail-fast: false
      matrix:
        package: [fencedb, fencedb_cli]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: pypi-${{ matrix.package }}
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: fence-${{ github.ref_name }}
      - run: mkdir dist && mv ${{ matrix.package }}-*.whl dist
      - uses: pypa/gh-action-pypi-publish@release/v1

  # A maintainer then approves each package on npm. npm tries a trusted publisher before the token.
  npm:
    needs: packages
    if: needs.packages.outputs.publish == 'yes'
    strategy:
      fail-fast: false
      matrix:
        package: [fencedb, fencedb-cli]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: npm
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: fence-${{ github.ref_name }}
      - id: default
        run: echo "registry=$(npm config get registry)" >>"$GITHUB_OUTPUT"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          registry-url: ${{ steps.default.outputs.registry }}
      - run: npm stage publish --provenance --access public "./${{ matrix.package }}-${GITHUB_REF_NAME#v}.tgz"
        env:
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}

  # Central's plugin uploads what Maven builds in the same run.
  maven:
    needs: packages
    if: needs.packages.outputs.publish == 'yes'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    environment: maven
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: 25
          server-id: central
          server-username-env-var: CENTRAL_USERNAME
          server-password-env-var: CENTRAL_PASSWORD
      - run: mvn -B -ntp -f client/java -P central deploy
        env:
          CENTRAL_USERNAME: ${{ secrets.CENTRAL_USERNAME }}
          CENTRAL_PASSWORD: ${{ secrets.CENTRAL_PASSWORD }}
          MAVEN_GPG_KEY: ${{ secrets.MAVEN_GPG_KEY }}
          MAVEN_GPG_PASSPHRASE: ${{ secrets.MAVEN_GPG_PASSPHRASE }}

  pgxn:
    needs: packages
    if: needs.packages.outputs.publish == 'yes'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: pgxn
    permissions: {}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: fence-${{ github.ref_name }}
      # The action validates this file, and uploads the archive of that name and version.
      - run: unzip -j fence-*.zip "fence-${GITHUB_REF_NAME#v}/META.json"
      - uses: pgxn/release-action@v0
        with:
          username: ${{ secrets.PGXN_USERNAME }}
          password: ${{ secrets.PGXN_PASSWORD }}

  image:
    needs: packages
    if: needs.packages.outputs.publish == 'yes'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Without a registry, the login would send GitHub's token to Docker's.
      - if: vars.IMAGE_REGISTRY == ''
        run: echo 'set the variable IMAGE_REGISTRY; see CONTRIBUTING.md' && exit 1
      - uses: docker/login-action@v4
        with:
          registry: ${{ vars.IMAGE_REGISTRY }}
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - uses: docker/metadata-action@v6
        id: image
        with:
          images: ${{ vars.IMAGE_REGISTRY }}/${{ github.repository }}
          tags: type=semver,pattern={{version}}
      - uses: docker/build-push-action@v7
        with:
          context: .
          pull: true
          push: true
          tags: ${{ steps.image.outputs.tags }}
          labels: ${{ steps.image.outputs.labels }}

  # Go finds a version of a module in a subfolder by a tag that begins with that folder.
  go:
    needs: packages
    if: needs.packages.outputs.publish == 'yes'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - run: git push origin "HEAD:refs/tags/client/go/$GITHUB_REF_NAME"
