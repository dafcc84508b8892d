#!/usr/bin/env bash
# Installs a haptic binary with its man pages, shell completions, licence, systemd unit and Helm charts.
#
# usage: install.sh HAPTIC PREFIX [DESTDIR]
#
# The files are written below DESTDIR, but refer to each other by their paths under PREFIX.
set -euo pipefail
umask 022
# shellcheck source=host/haptic/packaging/common.sh
. "$(dirname "$0")/common.sh"

haptic=${1:?usage: install.sh HAPTIC PREFIX [DESTDIR]} prefix=${2:?usage: install.sh HAPTIC PREFIX [DESTDIR]}
[[ $prefix =~ ^/[[:alnum:]/._+-]*$ ]] || fail "PREFIX must be an absolute path without spaces or special characters: $prefix"
prefix=${prefix%/}
into=${3:-}$prefix
check_binary "$haptic"
make_work_directory

run_program "$haptic" man --out "$WORK/man"
for shell in bash zsh fish; do run_program "$haptic" completions "$shell" >"$WORK/$shell"; done
sed "s|/usr/local/|$prefix/|" "$REPOSITORY/host/haptic/packaging/haptic.service" >"$WORK/haptic.service"

install -D -m 755 "$haptic" "$into/bin/haptic"
install -D -m 644 -t "$into/share/man/man1" "$WORK"/man/*.1
install -D -m 644 "$WORK/bash" "$into/share/bash-completion/completions/haptic"
install -D -m 644 "$WORK/zsh" "$into/share/zsh/site-functions/_haptic"
install -D -m 644 "$WORK/fish" "$into/share/fish/vendor_completions.d/haptic.fish"
install -D -m 644 -t "$into/share/doc/haptic" "$REPOSITORY/LICENSE" "$REPOSITORY/host/haptic/packaging/NOTICE"
install -D -m 644 "$WORK/haptic.service" "$into/lib/systemd/system/haptic.service"
install -D -m 644 "$REPOSITORY/host/haptic/packaging/sysusers.conf" "$into/lib/sysusers.d/haptic.conf"

# Helm renders every file of a chart, so each version has its own directory, without the templates of an older one.
charts=$into/share/haptic/charts-$(source_version)
(cd "$REPOSITORY/charts" && find -L haptic haptic-crds -type f) | while read -r file; do
  install -D -m 644 "$REPOSITORY/charts/$file" "$charts/$file"
done
