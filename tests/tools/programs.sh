#!/usr/bin/env bash
# Reads programs.txt, which declares the programs that the tests of each layer may start.
#
# usage: programs.sh packages LAYER          prints "PROGRAM PACKAGE..." for each program of the system
#        programs.sh installers LAYER        prints the make targets that install the other programs
#        programs.sh run LAYER COMMAND...    runs a command that reaches only these programs
set -euo pipefail
usage='usage: programs.sh packages|installers|run LAYER [COMMAND...]'
layer=${2:?$usage}
declarations=$(dirname "$0")/programs.txt

# Prints "SOURCE PROGRAM" for each program of the layer and of the groups that it includes.
declared() {
  awk -v layer="$layer" '
    function print_group(name,    parents, position) {
      if (!(name in includes)) { print "error: programs.txt has no group " name >"/dev/stderr"; exit 1 }
      split(includes[name], parents)
      for (position in parents) print_group(parents[position])
      printf "%s", rows[name]
    }
    /^#/ { next }
    /^\[/ { gsub(/\[|\]|:/, " "); group = $1; $1 = ""; includes[group] = $0; next }
    { for (field = 2; field <= NF; field++) rows[group] = rows[group] $1 " " $field "\n" }
    END { print_group(layer) }
  ' "$declarations" | sort -u
}

packages() { declared | awk '$1 !~ /^make:/ { gsub(",", " ", $1); print $2, $1 }'; }

# Prints a directory with a link to each declared program that is installed.
link_programs() {
  local names paths directory staged
  read -ra names <<<"$(packages | cut -d' ' -f1 | tr '|\n' '  ')"
  mapfile -t paths < <(PATH=$PATH:/usr/sbin:/sbin:/usr/local/go/bin type -P "${names[@]}" | sort -u)
  directory=${CARGO_TARGET_DIR:-$PWD/target}/programs/$(sha256sum <<<"${paths[*]}" | cut -c1-16)
  if [ ! -d "$directory" ]; then
    mkdir -p "$(dirname "$directory")"
    staged=$(mktemp -d "$directory.XXXXXX")
    chmod 755 "$staged"
    ln -s "${paths[@]}" "$staged"
    # Another suite may have created the same directory meanwhile.
    mv -T "$staged" "$directory" 2>/dev/null || rm -r "$staged"
  fi
  echo "$directory"
}

case $1 in
  packages) packages ;;
  installers) declared | sed -n 's/^make:\([^ ]*\) .*/\1/p' | uniq ;;
  run)
    HAPTIC_DECLARED_TOOLS=$(declared | sed -n 's/^make:[^ ]* //p')
    PATH=$(link_programs)
    export HAPTIC_DECLARED_TOOLS PATH
    exec "${@:3}"
    ;;
  *) echo "$usage" >&2 && exit 2 ;;
esac
