# An empty Debian for the bash script that sources this file. That script calls `outside ARGS`,
# which runs it again as `SCRIPT --inside FOLDER ARGS`; there it sets `root`, and `release` if it
# wants another than Debian 12, and calls `build_root`.
#
# Everything lies in one temporary folder. What is mounted and what runs there
# lives in name spaces of their own and ends with this script, however it ends.
release=bookworm
top=$(cd "$(dirname "$0")/../.." && pwd)

say() { printf '\n=== %s\n' "$*"; }
die() { echo "${0##*/}: $*" >&2; exit 1; }

# ---- outside: a temporary folder, and name spaces to work in ------------------

# Ending unshare ends everything in its name spaces, mounts included, a moment
# later; so nothing of this machine can lie under the folder that is deleted.
clean_up() {
  if [ -n "$child" ]; then
    kill -KILL "$child" 2>/dev/null || true
    wait "$child" 2>/dev/null || true
  fi
  for _ in $(seq 100); do
    rm -rf --one-file-system "$work" 2>/dev/null && return
    sleep 0.1
  done
  echo "${0##*/}: cannot delete $work" >&2
}

outside() {
  [ "$(id -u)" = 0 ] || die "only root can make an empty Debian; run it with sudo"
  unshare --mount --pid --fork true || die "this machine allows no mount and process name spaces"
  command -v debootstrap >/dev/null || {
    apt-get update -q
    DEBIAN_FRONTEND=noninteractive apt-get install -y -q -o Dpkg::Use-Pty=0 --no-install-recommends debootstrap
  }
  [ -n "$(sources)" ] || apt-get update -q
  work=$(mktemp -d)
  child=
  trap clean_up EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM HUP
  # In the background, so that a signal need not wait for it.
  unshare --mount --pid --fork --kill-child --mount-proc "$0" --inside "$work" "$@" &
  child=$!
  wait "$child"
  child=
}

# ---- inside: the empty Debian --------------------------------------------------

# The mirrors of this very machine, as lines of sources.list for that release. sid has no updates.
sources() {
  local own updates='(-updates|-security)?'
  own=$(. /etc/os-release && echo "$VERSION_CODENAME")
  [ "$release" != sid ] || updates=
  apt-get indextargets --format 'deb $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Created-By: Packages' |
    grep -E "^deb [^ ]+ $own$updates " | sed "s/ $own/ $release/" | sort -u
}

# How this machine reaches mirrors and registries, and nothing that is a secret.
copy_network_settings() {
  cp /etc/resolv.conf /etc/hosts "$root/etc/"
  apt-config dump | grep -E '^Acquire::(http|https|Check-Valid-Until|Check-Date|Retries)' |
    grep -v '""' >"$root/etc/apt/apt.conf.d/90from-outside" || true
  if [ -d /usr/local/share/ca-certificates ]; then
    mkdir -p "$root/usr/local/share/ca-certificates"
    cp -r /usr/local/share/ca-certificates/. "$root/usr/local/share/ca-certificates/"
  fi
  mapfile -t network < <(
    env | grep -iE '^(https?_proxy|no_proxy|npm_config_(registry|proxy|https_proxy)|pip_index_url)=' || true
    sed -nE 's/^(registry|proxy) *= */npm_config_\1=/p; s/^https-proxy *= */npm_config_https_proxy=/p' \
      ~/.npmrc 2>/dev/null || true
  )
  # Node has a list of authorities of its own; where the machine points it to
  # Debian's, it does so here too.
  [ -z "${NODE_EXTRA_CA_CERTS:-}" ] ||
    network+=("NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt")
  [ -z "${PIP_CERT:-}" ] || network+=("PIP_CERT=/etc/ssl/certs/ca-certificates.crt")
  [ -z "${SSL_CERT_FILE:-}" ] || network+=("SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt")
}

build_root() {
  local mirror
  mirror=$(sources | awk -v r="$release" '$3 == r { print $2; exit }')
  [ -n "$mirror" ] || die "apt knows no mirror of $release"
  say "an empty Debian ($release)"
  debootstrap --variant=minbase "$release" "$root" "$mirror" |
    grep -vE '^I: (Retrieving|Validating|Unpacking|Configuring|Extracting) '
  sources >"$root/etc/apt/sources.list"
  copy_network_settings
  mountpoint -q "$root/proc" || mount -t proc proc "$root/proc"
  mount -t tmpfs -o mode=1777 tmpfs "$root/dev/shm"
  mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts "$root/dev/pts"
}

# The Python that the client and the tests need, as python3.X on PATH. Debian's is older.
add_python() {
  local version
  version=$(cat "$top/.python-version")
  micromamba create -q -y -p "$root/opt/python" --relocate-prefix /opt/python -c conda-forge "python=$version"
  ln -s "/opt/python/bin/python$version" "$root/usr/local/bin"
}

# as USER COMMAND: in the empty Debian, with a clean environment.
as() {
  local user=$1 home
  home=$(awk -F: -v user="$user" '$1 == user { print $6 }' "$root/etc/passwd")
  chroot --userspec="$user:$user" "$root" env -i HOME="$home" USER="$user" LANG=C.UTF-8 \
    PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    "${network[@]}" bash -c "cd && $2" </dev/null
}
