#!/usr/bin/env bash
# Caches the third-party programs that the tests run, and prints their directory. Uses installed programs if available, and
# unpacks the others from Debian packages without installing the packages or starting services.
#
#   tests/tools/programs.sh [PROGRAM...]     default: the programs that the black-box tests need
#
# TEST_TOOL_CACHE overrides the cache directory (default: $XDG_CACHE_HOME/kubesup or ~/.cache/kubesup).
set -euo pipefail

programs=("$@")
[ ${#programs[@]} -gt 0 ] || programs=(
  redis-server redis-cli redis-check-rdb nginx haproxy prometheus promtool ip tini named dig postgres initdb psql
  apache2 pgbouncer php-fpm nats-server prometheus-blackbox-exporter
  unbound unbound-checkconf unbound-control drill varnishd varnishadm varnishreload squid ss openssl wget
)
# The PATH of a regular user may lack the sbin directories.
PATH=$PATH:/usr/sbin:/sbin

packages_of() { # PROGRAM
  case $1 in
    redis-server) echo redis-server ;;
    redis-cli | redis-check-rdb) echo redis-tools ;;
    nginx | haproxy | prometheus | prometheus-blackbox-exporter | pgbouncer | nats-server | tini | dumb-init) echo "$1" ;;
    promtool) echo "prometheus $(apt-cache pkgnames promtool)" ;; # Newer releases have a separate package.
    openssl | skopeo | docker-registry | podman | conmon) echo "$1" ;;
    wget) echo wget ;;
    drill) echo ldnsutils ;;
    squid) echo squid squid-common squid-langpack ;;
    unbound | unbound-checkconf | unbound-control) echo unbound ;;
    varnishd | varnishadm | varnishreload) echo varnish ;;
    apache2) echo apache2-bin ;;
    php-fpm) apt-cache depends php-fpm | grep -oE 'php[0-9.]+-fpm$' ;;
    ip | ss) echo iproute2 ;;
    named) echo bind9 bind9-libs ;;
    dig) echo bind9-dnsutils bind9-libs ;;
    postgres | initdb) apt-cache depends postgresql | grep -oE 'postgresql-[0-9]+$' ;;
    psql) apt-cache depends postgresql-client | grep -oE 'postgresql-client-[0-9]+$' ;;
    chromedriver) echo chromium-driver ;;
    chromium-headless-shell) echo chromium-headless-shell chromium-common ;;
    *) echo "tests/tools/programs.sh has no package mapping for $1" >&2; exit 1 ;;
  esac
}

release=$(. /etc/os-release 2>/dev/null && echo "${ID:-unknown}-${VERSION_ID:-unknown}" || echo unknown)
key=$release-$(uname -m)-$(sha256sum "${BASH_SOURCE[0]}" | cut -c1-12)
cache=${TEST_TOOL_CACHE:-${XDG_CACHE_HOME:-${HOME:?HOME is not set; set TEST_TOOL_CACHE}/.cache}/kubesup}/programs/$key
bin=$cache/bin
mkdir -p "$bin"
# Serialize concurrent test runs.
exec 9>"$cache/.lock"
flock 9

missing=()
for program in "${programs[@]}"; do
  [ -x "$bin/$program" ] && continue
  if found=$(command -v "$program"); then ln -sf "$found" "$bin/$program"; else missing+=("$program"); fi
done

if [ ${#missing[@]} -gt 0 ]; then
  for tool in apt-get apt-cache dpkg-deb dpkg-query; do
    command -v "$tool" >/dev/null || {
      echo "cannot unpack Debian packages: $tool is not in PATH; install these programs manually: ${missing[*]}" >&2
      exit 1
    }
  done
  # A new machine has no package lists. The update requires root.
  [ -n "$(apt-get indextargets)" ] || apt-get update >&2
  packages=()
  for program in "${missing[@]}"; do
    names=$(packages_of "$program")
    read -ra names <<<"$names"
    packages+=("${names[@]}")
  done
  # Find the required libraries that are not installed. chromium-driver depends on the full desktop browser, but needs
  # only the libraries of chromium-common.
  mapfile -t libraries < <(
    apt-cache depends --recurse --no-recommends --no-suggests --no-conflicts --no-breaks --no-replaces --no-enhances \
      "${packages[@]/#chromium-driver/chromium-common}" | grep -E '^(lib|lua)[a-z0-9.+-]*$' | sort -u |
      while read -r name; do
        dpkg-query -W -f '${db:Status-Status}\n' "$name" 2>/dev/null | grep -qx installed || echo "$name"
      done
  )
  echo "unpacking ${missing[*]} from Debian packages (first run only)" >&2
  # An interrupted run may have left a partial download.
  rm -rf "$cache/packages"
  mkdir "$cache/packages"
  download() { (cd "$cache/packages" && apt-get download -q "$@" >&2); }
  # Stale package lists can name removed versions, because Chromium is updated weekly.
  download "${packages[@]}" || { apt-get update >&2 && download "${packages[@]}"; } || {
    echo "cannot download the Debian packages ${packages[*]}; check the network, and run the command again" >&2
    exit 1
  }
  # A virtual package fails the whole download, so retry individually. The list also contains its provider.
  download "${libraries[@]}" || for package in "${libraries[@]}"; do download "$package" || true; done
  for package in "$cache"/packages/*.deb; do dpkg-deb -x "$package" "$cache/root"; done
  rm -rf "$cache/packages"
  paths=
  # The PulseAudio libraries are in a separate directory.
  for directory in "$cache"/root/{usr/lib,lib}/{"$(uname -m)"-linux-gnu,"$(uname -m)"-linux-gnu/pulseaudio,}; do
    [ -d "$directory" ] && paths=$paths${paths:+:}$directory
  done
  for program in "${missing[@]}"; do
    # Prefer lib/chromium. The file in bin is a wrapper script that expects an installed browser.
    # Debian appends the version to the name of php-fpm, and its varnishreload is in share/varnish.
    file=$(find "$cache/root" \( -type f -o -type l \) \( -path "*bin/${program/php-fpm/php-fpm*}" \
      -o -path "*lib/chromium/$program" -o -path "*share/varnish/$program" \) | sort | tail -1)
    [ -n "$file" ] || { echo "the packages ${packages[*]} do not contain $program" >&2; exit 1; }
    # Do not pipe into grep -q. If grep exits before ldd finishes, pipefail turns the match into a failure.
    needs=$(LC_ALL=C ldd "$file" 2>&1 || true)
    if [[ $needs != *"not found"* ]]; then # A wrapper script would distort benchmarks.
      ln -sf "$file" "$bin/$program"
      continue
    fi
    if [[ $(LC_ALL=C LD_LIBRARY_PATH=$paths ldd "$file" 2>&1) == *"not found"* ]]; then
      echo "cannot download the libraries of $program; check the network, run apt-get update, and run the command again" >&2
      exit 1
    fi
    printf '#!/bin/bash\nLD_LIBRARY_PATH=%q${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH} exec %q "$@"\n' "$paths" "$file" >"$bin/$program.part"
    chmod +x "$bin/$program.part"
    mv "$bin/$program.part" "$bin/$program"
  done
fi
echo "$bin"
