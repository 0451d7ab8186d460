# The end of scripts/deps, which sources it. It installs or names those of the Debian packages in
# $needed that are missing. Without apt, it only names them.

# A list may be made of others that overlap.
listed=$needed needed=""
for package in $listed; do
  case "$needed " in *" $package "*) ;; *) needed="$needed $package" ;; esac
done

bindir=$("$pg_config" --bindir 2>/dev/null || :)
if [ "$pg_config" != pg_config ] && [ ! -d "$bindir" ] && [ "$needed" != "${needed#*MAJOR}" ]; then
  echo "deps: PG_CONFIG is '$pg_config', which is not the pg_config of a server" >&2
  exit 1
fi

# Whether the system has what this package of Debian would provide. What the quick tests can do
# without counts as present.
has_equivalent() {
  case $1 in
  g++) ${CXX:-g++} --version ;;
  python3) python3 -c 'import sqlite3; sqlite3.Connection.enable_load_extension' ;;
  python3-psycopg) python3 -c 'import psycopg' ;;
  postgresql-MAJOR) [ -x "$("$pg_config" --bindir)/postgres" ] ;;
  postgresql-server-dev-MAJOR) has_server_header fmgr.h ;;
  libkrb5-dev) has_server_header libpq/libpq.h || has_header gssapi/gssapi.h ;;
  libsqlite3-dev) has_header sqlite3ext.h ;;
  libgtest-dev) has_header gtest/gtest.h ;;
  libpq-dev) pkg-config --modversion libpq ;;
  libjansson-dev) pkg-config jansson ;;
  pkgconf) command -v pkg-config ;;
  clang-22 | git | make | pgbouncer | sqlite3) command -v "$1" ;;
  esac >/dev/null 2>&1
}

if ! command -v apt-get >/dev/null; then
  missing=""
  for package in $needed; do
    has_equivalent "$package" || missing="$missing $package"
  done
  [ -n "$missing" ] || exit 0
  echo "deps: install your system's equivalents of these Debian packages:$missing" | sed 's/-MAJOR//g' >&2
  case "$missing " in *" python3 "*) echo "Python's module sqlite3 must be able to load extensions." >&2 ;; esac
  exit 1
fi

lists_are_new=false
update_lists() {
  $lists_are_new || apt-get update -q
  lists_are_new=true
}

# The major is the one that pg_config chooses, which is the newest installed, unless that is too
# old. Then it is the oldest supported one that apt offers. The package postgresql is never
# installed, because it may be a major that Fence refuses.
choose_major() {
  set -- $(sed -n 's/^#error Fence is tested on PostgreSQL \([0-9]*\) to \([0-9]*\) .*/\1 \2/p' "$top/pg_ext/base/server.h")
  for program in "$bindir/pg_config" $(ls -rv /usr/lib/postgresql/*/bin/pg_config 2>/dev/null); do
    major=$(echo "$program" | sed -n 's|^/usr/lib/postgresql/\([0-9]*\)/.*|\1|p')
    [ "${major:-0}" -lt "$1" ] || [ ! -x "$program" ] || return 0
  done
  [ "$(id -u)" != 0 ] || update_lists
  for major in $(seq "$1" "$2"); do
    ! apt-cache show "postgresql-$major" 2>/dev/null | grep -q '^Filename:' || return 0
  done
  echo "deps: apt offers none of PostgreSQL $1 to $2; run sudo apt-get update, or add a repository that has one" >&2
  exit 1
}

case ${1:-}:$bindir in
*: | *:/usr/lib/postgresql/*) ;;
pg:* | demo-pg:*) needed=$(printf '%s\n' $needed | grep -v MAJOR) ;;  # a server that is not apt's
esac
case $needed in
*MAJOR*)
  choose_major
  needed=$(echo $needed | sed "s/MAJOR/$major/g")
  ;;
esac

# dpkg-query fails when one is unknown, and still lists the others.
installed=$(dpkg-query -W -f '${db:Status-Status} ${Package}\n' $needed 2>/dev/null || true)
missing=""
for package in $needed; do
  case "
$installed
" in
  *"
installed $package
"*) ;;
  *) missing="$missing $package" ;;
  esac
done
missing=${missing# }
[ -n "$missing" ] || exit 0

# Those that are missing and that Debian starts once they are installed.
services=""
for package in $missing; do
  case "$package" in
  postgresql-?? | pgbouncer | pgpool2 | haproxy | redis-server | etcd-server | patroni | prometheus*) services="$services $package" ;;
  esac
done

if [ "$(id -u)" != 0 ]; then
  echo "deps: required packages are missing; install them with:" >&2
  echo "  sudo apt-get install --no-install-recommends $missing" >&2
  if [ -n "$services" ]; then
    echo "That also starts services that Fence does not use. To avoid this, run instead: sudo $0 ${1:-check}" >&2
  fi
  exit 1
fi

# Debian starts what it installs, and PostgreSQL with a new cluster of its own.
# Fence needs the programs only. So for the time of the installation there is a policy
# that no service starts, and a setting that no cluster is made.
policy=/usr/sbin/policy-rc.d
no_cluster=/etc/postgresql-common/createcluster.d/fence-deps.conf
ours=""
without_services() {
  trap 'rm -f $ours; rmdir "${no_cluster%/*}" 2>/dev/null || true' EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM HUP
  if [ ! -e "$policy" ]; then
    ours="$policy"
    printf '#!/bin/sh\nexit 101\n' >"$policy"
    chmod 755 "$policy"
  fi
  case "$services" in
  *postgresql-*)
    ours="$ours $no_cluster"
    mkdir -p "${no_cluster%/*}"
    echo 'create_main_cluster = false' >"$no_cluster"
    ;;
  esac
}

export DEBIAN_FRONTEND=noninteractive
echo "deps: installing $missing"
update_lists
if [ -n "$services" ]; then
  without_services
fi
apt-get install -y -q -o Dpkg::Use-Pty=0 --no-install-recommends $missing
# Nor at the next start of the machine.
for package in $services; do
  case "$package" in
  postgresql-*) ;;
  etcd-server) update-rc.d etcd disable >/dev/null || true ;;
  *) update-rc.d "$package" disable >/dev/null || true ;;
  esac
done
