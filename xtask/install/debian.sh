# shellcheck shell=bash
# Functions that download packages of any Debian suite, without root. The sourcing script sets ARCH and MIRROR, and defines `say`.

KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg

# Prints the URL of the Debian archive in the system's apt sources.
archive() {
  if [ -n "${DEBIAN_MIRROR:-}" ]; then
    printf '%s\n' "${DEBIAN_MIRROR%/}"
    return
  fi
  local sources found
  sources=$(cat /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/mirrors/* 2>/dev/null | grep -v '^ *#' || true)
  found=$(grep -oE 'https?://[^] ]+/debian/?( |$)' <<<"$sources" | sed 's|/* *$||' | sed -n 1p || true)
  # Ubuntu mirrors often carry Debian too. If this one does not, `apt-get update` fails later.
  [ -n "$found" ] || found=$(grep -oE 'https?://[^] ]+/ubuntu/?( |$)' <<<"$sources" | sed 's|/ubuntu/* *$|/debian|' | sed -n 1p || true)
  printf '%s\n' "$found"
}

# Configures a private apt for one suite, with its own lists and sources and an empty package database.
prepare_apt() {
  local suite=$1 apt=$2 base=$1
  mkdir -p "$apt"/{parts,lists/partial,archives/partial,debs}
  : >"$apt/status"
  : >"$apt/preferences"
  [ "$suite" = experimental ] && base=sid
  case $suite in *-backports) base=${suite%-backports} ;; esac
  printf 'deb [signed-by=%s arch=%s] %s %s main\n' "$KEYRING" "$ARCH" "$MIRROR" "$base" >"$apt/sources.list"
  if [ "$base" != "$suite" ]; then
    printf 'deb [signed-by=%s arch=%s] %s %s main\n' "$KEYRING" "$ARCH" "$MIRROR" "$suite" >>"$apt/sources.list"
    # Takes HAProxy from the overlay suite and its libraries from the base suite.
    printf 'Package: haproxy\nPin: release %s\nPin-Priority: 990\n\n' "a=$suite" "n=$suite" >"$apt/preferences"
  fi
  APT=(-o "Dir::Etc::sourcelist=$apt/sources.list" -o "Dir::Etc::sourceparts=$apt/parts"
    -o "Dir::Etc::preferences=$apt/preferences" -o "Dir::Etc::preferencesparts=$apt/parts"
    -o "Dir::State::Lists=$apt/lists" -o "Dir::State::status=$apt/status"
    -o "Dir::Cache=$apt" -o "Dir::Cache::archives=$apt/archives"
    -o "APT::Architecture=$ARCH" -o "APT::Architectures::=$ARCH"
    -o APT::Sandbox::User=root -o Acquire::Languages=none -o Acquire::Retries=3
    -o Acquire::IndexTargets::deb::Contents-deb::DefaultEnabled=false)
}

# Retries, because a busy archive sometimes drops a connection.
download() {
  local into=$1 attempt
  shift
  for attempt in 1 2 3; do
    (cd "$into" && rm -f ./*.deb && apt-get "${APT[@]}" -qq download "$@" </dev/null) && return 0
    say "download failed (attempt $attempt of 3)"
  done
  return 1
}
