# shellcheck shell=bash
# Functions for programs of any architecture that haptic is released for.

# Prints the architecture of a program as `uname -m` would.
architecture_of() {
  case $(od -An -tx1 -j18 -N2 "$1" | tr -d ' ') in
    3e00) echo x86_64 ;;
    b700) echo aarch64 ;;
    *) uname -m ;;
  esac
}

# Prints the name that Debian and OCI images use for an architecture.
debian_architecture() {
  case $1 in
    x86_64) echo amd64 ;;
    aarch64) echo arm64 ;;
    *) dpkg --print-architecture ;;
  esac
}

# Runs a program. One of another architecture runs under qemu-user, with the libraries of Debian's cross compiler.
run_program() {
  local architecture
  architecture=$(architecture_of "$1")
  if [ "$architecture" = "$(uname -m)" ]; then "$@"; else "qemu-$architecture" -L "/usr/$architecture-linux-gnu" "$@"; fi
}
