#!/usr/bin/env bash
# Packs a haptic binary into OUT/haptic-VERSION-linux-ARCH.tar.gz, and writes its checksum to OUT/SHA256SUMS. The archive
# has the layout of /usr/local. The same binary and commit always give the same bytes.
#
# usage: archive.sh HAPTIC OUT
set -euo pipefail
# shellcheck source=host/haptic/packaging/common.sh
. "$(dirname "$0")/common.sh"

haptic=${1:?usage: archive.sh HAPTIC OUT} out=${2:?usage: archive.sh HAPTIC OUT}
release=haptic-$(source_version)
name=$release-linux-$(architecture_of "$haptic")
SOURCE_DATE_EPOCH=$(source_date)
export SOURCE_DATE_EPOCH
make_work_directory

"$REPOSITORY/host/haptic/packaging/install.sh" "$haptic" /usr/local "$WORK"
mv "$WORK/usr/local" "$WORK/$name"
write_licences "$haptic" "$WORK/$name/share/doc/haptic/THIRD-PARTY-LICENSES"
tar --create --directory "$WORK" --format=gnu --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 \
  --numeric-owner --mode=u=rwX,go=rX,a-s "$name" | gzip --no-name "-${GZIP_LEVEL:-9}" >"$WORK/archive"
install -D -m 644 "$WORK/archive" "$out/$name.tar.gz"
rm -f "$out/$SIGNATURE"
# Includes the archives of other architectures.
(cd "$out" && sha256sum "$release"-linux-*.tar.gz >SHA256SUMS)
echo "built $out/$name.tar.gz"
