#!/usr/bin/env bash
# Checks the system packages that a make target needs. As root on Debian or Ubuntu it installs the missing ones. It then
# lists everything that is still missing and fails, so that no build starts in vain.
#
# usage: prerequisites.sh build|lint|cross|package|images|bench|site|GROUP      GROUP is in tests/tools/programs.txt, such as `test-proxy`
set -euo pipefail

level=${1:?usage: prerequisites.sh build|lint|cross|package|images|bench|site|GROUP}
root=$(dirname "$0")/../..
PATH=$PATH:/usr/sbin:/sbin:/usr/local/go/bin

# need PROGRAM[|OTHER] PACKAGE...
need() { type -P "${1%|*}" >/dev/null || type -P "${1#*|}" >/dev/null || packages+=("${@:2}"); }

# need_version NAME OLDEST PROGRAM
need_version() {
  local found
  found=$("$3" --version 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)*' | sed -n 1p) || true
  printf '%s\n' "$2" "$found" | sort --version-sort --check=quiet || problems+=("install $1 $2 or newer (found ${found:-none})")
}

need_compilers() {
  need "${CARGO:-cargo}" rustup ca-certificates
  need cc gcc libc6-dev
  need make make
}

need_declared_programs() {
  local row
  while read -ra row; do [ "${row[1]}" = upstream ] || need "${row[@]}"; done <<<"$declared"
  if declares nginx && [ ! -e /usr/lib/nginx/modules/ngx_http_headers_more_filter_module.so ]; then
    packages+=(libnginx-mod-http-headers-more-filter)
  fi
}

declares() { grep -q "^$1 " <<<"$declared"; }

find_missing_packages() {
  packages=()
  case $level in
    build) need_compilers ;;
    lint)
      need_compilers
      need shellcheck shellcheck
      need luacheck lua-check
      ;;
    cross)
      if [ "$(uname -m)" = x86_64 ]; then
        need aarch64-linux-gnu-gcc gcc-aarch64-linux-gnu libc6-dev-arm64-cross
        need qemu-aarch64 qemu-user
      else
        need x86_64-linux-gnu-gcc gcc-x86-64-linux-gnu libc6-dev-amd64-cross
        need qemu-x86_64 qemu-user
      fi
      ;;
    package)
      need python3 python3
      ;;
    images)
      need buildah buildah
      need skopeo skopeo
      need python3 python3
      need patchelf patchelf
      need update-ca-certificates ca-certificates
      ;;
    site) ;;
    bench)
      need h2load nghttp2-client
      need nginx nginx
      need taskset util-linux
      need curl curl
      need openssl openssl
      ;;
    *) need_declared_programs ;;
  esac
}

# Debian's nginx and redis-server start a service and enable it, but the tests need only the programs.
install_without_services() (
  policy=/usr/sbin/policy-rc.d
  if [ ! -e "$policy" ]; then
    trap 'rm -f "$policy"' EXIT
    # shellcheck disable=SC2016
    printf '%s\n' '#!/bin/sh' 'case " $* " in *" nginx"[\ .]* | *" redis-server"[\ .]*) exit 101 ;; esac' >"$policy"
    chmod +x "$policy"
  fi
  apt_install "$@" || exit
  for package; do
    case $package in nginx | redis-server) update-rc.d "$package" disable >/dev/null ;; esac
  done
)

apt_install() { DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install "$@" </dev/null >/dev/null; }

# Skips packages that this release does not have, because one unknown name would fail the whole installation.
install_available_packages() {
  local package available=()
  apt-get -qq update </dev/null || echo "warning: apt-get update failed; using the existing package lists" >&2
  for package in "${packages[@]}"; do
    if [[ $(LC_ALL=C apt-cache policy "$package") =~ Candidate:\ [0-9] ]]; then available+=("$package"); fi
  done
  [ ${#available[@]} -gt 0 ] || return 0
  echo "installing ${available[*]}"
  install_without_services "${available[@]}" || echo "warning: apt-get install failed" >&2
}

case $level in
  build | lint | cross | package | images | bench | site) declared= ;;
  *) declared=$("$root/tests/tools/programs.sh" packages "$level") ;;
esac
find_missing_packages
if [ ${#packages[@]} -gt 0 ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
  install_available_packages
  find_missing_packages
fi

problems=()
[ ${#packages[@]} = 0 ] || problems+=("install these Debian packages or their equivalents: ${packages[*]}")
if [[ $level =~ ^(lint|site)$ ]] || declares npm; then
  need_version Python "$(cat "$root/.python-version")" python3
elif declares python3; then
  # `make test` must pass with the Python of a fresh Debian or Ubuntu.
  need_version Python 3.10 python3
fi
if [[ $level =~ ^(lint|site)$ ]] || declares node; then need_version Node.js "$(cat "$root/.node-version")" node; fi
if declares java; then
  need_version Java 25 java
  need_version Maven 3.10 mvn
fi
if declares conntrack; then
  if [ "$(id -u)" != 0 ]; then
    problems+=("run as root, because the tests start a Kubernetes cluster (make test does not need root)")
  elif ! unshare --mount --net --ipc --uts --pid --fork true 2>/dev/null; then
    problems+=("allow new namespaces for the test cluster (a container needs the SYS_ADMIN and NET_ADMIN capabilities)")
  fi
fi
if [ ${#problems[@]} -gt 0 ]; then
  echo "error: prerequisites are missing:" >&2
  printf '  - %s\n' "${problems[@]}" >&2
  exit 1
fi
