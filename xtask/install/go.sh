# shellcheck shell=bash
# Functions that install Go programs from a package, or build them with a recent Go. The sourcing script sets ROOT and
# defines `say` and `fail`. `find_go` sets GO.

# The oldest Go that all modules support.
GO_MINOR=27
# The release that is downloaded if the installed Go is older.
GO_RELEASE=go1.27.5
# Every Go command uses the same flags, because different ones would recompile all dependencies.
export CGO_ENABLED=0 GOFLAGS='-buildvcs=false -trimpath -gcflags=all=-dwarf=false'

# Shortens the builds of the module in tests/cluster, whose programs mostly wait. All of them must call this.
skip_optimisation() { GOFLAGS="-buildvcs=false -trimpath '-gcflags=all=-dwarf=false -N -l' -gcflags=std=-dwarf=false"; }

has_go() { local minor; minor=$("$1" env GOVERSION 2>/dev/null | sed -n 's/^go1\.\([0-9]*\).*/\1/p'); [ "${minor:-0}" -ge "$GO_MINOR" ]; }

# Uses the installed Go if it is recent enough. Otherwise an older Go, such as the Debian package, downloads a toolchain.
find_go() {
  local candidate
  for candidate in go /usr/local/go/bin/go /usr/lib/go/bin/go; do
    if command -v "$candidate" >/dev/null && has_go "$candidate"; then GO=$(command -v "$candidate"); return; fi
  done
  if ! command -v go >/dev/null; then install_packages golang-go ca-certificates; fi
  command -v go >/dev/null || fail "Go is not installed: install Go 1.$GO_MINOR or newer and run this again"
  GO=$(command -v go)
  export GOTOOLCHAIN=$GO_RELEASE
  if has_go "$GO"; then return; fi
  # Go before 1.21 ignores GOTOOLCHAIN.
  say "downloading Go 1.$GO_MINOR; the installed version is $("$GO" version | cut -d' ' -f3)"
  fetch_go
}

# Downloads the toolchain as the Go module golang.org/toolchain.
fetch_go() {
  local version modules
  version=v0.0.1-$GO_RELEASE.linux-$(dpkg --print-architecture 2>/dev/null || uname -m)
  modules=$(unset GOTOOLCHAIN; "$GO" env GOMODCACHE)
  (unset GOTOOLCHAIN; cd "$(mktemp -d)" && GOFLAGS=-mod=mod "$GO" mod download "golang.org/toolchain@$version") ||
    fail "cannot download Go 1.$GO_MINOR: install it and run this again"
  GO=$modules/golang.org/toolchain@$version/bin/go
  chmod -R u+x "$(dirname "$GO")" "$(dirname "$GO")/../pkg/tool" 2>/dev/null || true
  has_go "$GO" || fail "the downloaded Go does not run: try $GO version"
}

# Installs Debian packages. Does nothing without root or apt-get.
install_packages() {
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then return; fi
  say "installing $*"
  apt-get -qq update </dev/null || say "apt-get update failed; using the existing package lists"
  DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install "$@" </dev/null >/dev/null ||
    say "could not install $*"
}

# Prints the module and version from the build information of a binary.
built_from() { "$GO" version -m "$1" 2>/dev/null | awk '$1 == "path" {path = $2} $1 == "mod" {print path "@" $3; exit}'; }

# go_program NAME MODULE@VERSION [LDFLAGS]: builds ROOT/bin/NAME, unless that version is already installed.
go_program() {
  local name=$1 module=$2 ldflags=${3:-} started=$SECONDS build work log=$ROOT/$1.log
  find_go
  if [ -x "$ROOT/bin/$name" ] && [ "$(built_from "$ROOT/bin/$name")" = "$module" ]; then
    say "$name is already installed (${module#*@})"
    return
  fi
  say "building $name from $module; this takes several minutes"
  work=$(mktemp -d "$ROOT/bin/.$name-XXXXXX")
  # Strips debug information, and uses a private GOBIN so that the user's own stays unchanged.
  GOBIN=$work "$GO" install -ldflags="-s -w $ldflags" "$module" \
    >"$log" 2>&1 </dev/null &
  build=$!
  while kill -0 "$build" 2>/dev/null; do
    # Returns early when the build finishes.
    timeout 15 tail --pid="$build" -f /dev/null 2>/dev/null || true
    if kill -0 "$build" 2>/dev/null; then
      say "$name: $((SECONDS - started)) s, $(grep -c '^go: downloading' "$log" || true) modules downloaded"
    fi
  done
  wait "$build" || { tail -n 20 "$log" >&2; rm -rf "$work"; fail "cannot build $name; see $log"; }
  # Installs the binary atomically, under our name instead of the one that the module gives it.
  mv -f "$work"/* "$ROOT/bin/$name"
  rm -rf "$work" "$log"
  say "built $name in $((SECONDS - started)) s"
}

# conda_programs PACKAGE=VERSION PROGRAM[:NAME]...: installs programs of a conda-forge package in ROOT/bin, which takes
# seconds. Fails without micromamba, so that the caller can build them instead.
conda_programs() {
  local package=$1 staging program
  shift
  command -v micromamba >/dev/null || return 1
  staging=$(mktemp -d "$ROOT/.conda-XXXXXX")
  if ! micromamba create --quiet --yes --no-deps --prefix "$staging/env" --override-channels --channel conda-forge "$package" </dev/null; then
    rm -rf "$staging"
    return 1
  fi
  for program in "$@"; do
    # The file is a hard link into micromamba's cache, so it is copied first.
    cp "$staging/env/bin/${program%:*}" "$staging/program" || fail "$package does not contain ${program%:*}"
    mv -f "$staging/program" "$ROOT/bin/${program#*:}"
  done
  rm -rf "$staging"
  say "installed $package from conda-forge"
}

# debian_program PACKAGE PATH NAME: installs one program of a Debian package as ROOT/bin/NAME, without the package's
# service. Fails if apt has no such package.
debian_program() (
  command -v apt-get >/dev/null || exit 1
  staging=$(mktemp -d "$ROOT/.debian-XXXXXX")
  trap 'rm -rf "$staging"' EXIT
  download() { apt-get -qq -o APT::Sandbox::User=root download "$1" </dev/null 2>/dev/null; }
  cd "$staging" && { download "$1" || { apt-get -qq update </dev/null && download "$1"; }; } &&
    dpkg-deb -x ./*.deb tree && mv -f "tree$2" "$ROOT/bin/$3" && say "installed $3 from the package $1"
)

# once NAME VERSION COMMAND...: runs the command that installs ROOT/bin/NAME, unless it did so for this VERSION.
once() {
  local stamp=$ROOT/$1.version
  if [ -x "$ROOT/bin/$1" ] && [ "$(cat "$stamp" 2>/dev/null)" = "$2" ]; then
    say "$1 is already installed"
    return
  fi
  "${@:3}"
  echo "$2" >"$stamp"
}

conda_or_go() { conda_programs "$2" "$3:$1" || go_program "$1" "${@:4}"; }

# packaged_program NAME PACKAGE=VERSION PROGRAM MODULE@VERSION [LDFLAGS]: installs ROOT/bin/NAME from conda-forge, or else
# builds the Go module.
packaged_program() { once "$1" "$2 $4" conda_or_go "$@"; }

# go_source MODULE@VERSION: downloads a module, and prints its directory.
go_source() { (cd / && "$GO" mod download -json "$1") | sed -n 's/^\t"Dir": "\(.*\)",$/\1/p' | grep . || fail "cannot download $1"; }

# go_main OUTPUT MODULE@VERSION PACKAGE: builds a program whose go.mod has replacements, which `go install` rejects. The module
# `api` below it is a module of its own, and comes from its release.
go_main() (
  source=$(go_source "$2")
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  say "building ${1##*/} from $2; this takes several minutes"
  cp -r --no-preserve=mode "$source/." "$work"
  cd "$work" || exit
  "$GO" mod edit -dropreplace "${2%@*}/api"
  "$GO" build -mod=mod -ldflags='-s -w' -o "$1" "$3" 2>&1 </dev/null | { grep -v '^go: downloading' || true; }
)
