#!/usr/bin/env bash
# Records the fixtures of the newest release. See README.md.
# usage: tests/cases/compatibility/record.sh RELEASE CHECKOUT BINARY [archive|names]
set -euo pipefail
usage="usage: tests/cases/compatibility/record.sh RELEASE CHECKOUT BINARY [archive|names]"
release=${1:?$usage}
checkout=$(realpath "${2:?$usage}")
binary=$(realpath "${3:?$usage}")
part=${4:-all}
fixtures=$(realpath "$(dirname "$0")")
inputs=$fixtures/$release
haproxy=${HAPTIC_HAPROXY_DIR:-$HOME/.cache/haptic/haproxy/bin}/haproxy-3.4
# The path is short because the state directory holds Unix sockets.
scratch=$(mktemp -d /tmp/hXXXXXX)
trap 'jobs -pr | xargs -r kill; wait; rm -rf "$scratch"' EXIT
# The working directory becomes the archive.
mkdir "$scratch/recorded"
cd "$scratch/recorded"
run=("$binary" run --standalone "$scratch/manifests" --state "$scratch/state" --haproxy "$haproxy")

# Prints "LABEL METHOD PATH" for each route in the given source files.
routes() {
  local label=$1
  shift
  # rustfmt breaks a long call after its parenthesis, so the lines are joined first.
  (cd "$checkout" && cat "$@") | tr -d ' \n' | grep -oE '\.route\("[^"]+",[a-z]+\(' |
    sed -E "s|.*\"(.+)\",([a-z]+)\(|$label \U\2\E \1|"
}

# Adds the names on standard input that no earlier release has to a list.
add_names() {
  local list=$fixtures/names/$1 new
  sed -i "/^# $release\$/,\$d" "$list"
  new=$(sort -u | grep -vxFf "$list") || return 0
  printf '# %s\n%s\n' "$release" "$new" >>"$list"
}

list_metrics() {
  awk -F ' *[|] *' '
    /^## / { listed = /^## Metrics( of|$)/ }
    /^[|] [A-Z]/ { typed = $3 == "Type" }
    listed && /^[|] `/ {
      gsub("`", "")
      print $2 (typed ? " " $3 : "")
      for (i = split($(3 + typed), labels, ", "); i > 0; i--) print $2 "{" labels[i] "}"
    }
  ' "$checkout/docs/reference/metrics.md"
}

list_conditions() {
  awk '
    /^pub enum .*(ConditionType|Reason|FindingCode) / { name = $3 }
    /^}/ { name = "" }
    name && /^    [A-Z][A-Za-z]*,$/ { sub(",", "", $1); print name, $1 }
  ' "$checkout"/host/shared/{api/src/{conditions,plugin,published}.rs,model/src/finding.rs}
}

list_routes() {
  local admin=host/controller/admin/src
  routes agent-api host/pod/agent/src/http.rs
  routes agent-probes host/pod/agent/src/serve/probe.rs
  routes controller-probes "$admin/server.rs" | grep 'z$'
  routes controller-debug "$admin/server.rs" "$admin/page.rs" | grep -v 'z$'
  routes controller-metrics "$admin/server.rs" | grep /metrics
  routes controller-webhook host/controller/controller/src/cluster/webhook/handler.rs
}

record_names() {
  local list
  # No command of the release lists these names, so they come from its sources and its manual.
  list_conditions | add_names conditions.txt
  list_metrics | add_names metrics.txt
  list_routes | add_names routes.txt

  # The tests write the other lists, and check that the release has the routes and annotations.
  mkdir "$scratch/names"
  (cd "$fixtures" && HAPTIC_RECORD_TO=$scratch/names HAPTIC_RECORD_FROM=$checkout HAPTIC_BIN=$binary \
    "${CARGO:-cargo}" test --workspace --test standalone -- --ignored compatibility::names::recorded::)
  for list in "$scratch"/names/*; do add_names "${list##*/}" <"$list"; done
}

copy_manifests() {
  rm -rf "$scratch"/{manifests,state}
  cp -r "$inputs/manifests" "$scratch/manifests"
  cp "$checkout"/charts/libraries/{base,ingress}.yaml "$scratch/manifests"
  cp request-plugin.wasm "$scratch"
}

# Waits until the rendered files have this text, and the applied plan is also the last known good one.
wait_until_applied() {
  local settled='"applied":\{"plan":("[0-9a-f]+").*"lkg":\{"plan":\1.*"step":"idle"'
  for _ in {1..1200}; do
    if grep -qrsF "$1" "$scratch/state/haproxy" && tail -n 1 "$scratch/state/agent/agent.json" | grep -qE "$settled"; then
      return
    fi
    sleep 0.1
  done
  echo "error: $1 was not applied within two minutes" >&2
  exit 1
}

# Copies the state directory without what is specific to a machine: machine code and the agent's own settings.
copy_state() {
  mkdir "$1"
  cp -r "$scratch"/state/{agent,haproxy,retained,status} "$1"
  rm -f "$1"/agent/modules/*.image "$1/haproxy/.agent.cfg"
}

record_state() {
  copy_manifests
  # The first run deploys another endpoint, so that the record of the second one includes a runtime change.
  sed -i 's/127.63.0.21/127.63.0.20/' "$scratch/manifests/shop.yaml"
  "${run[@]}" --once
  cp "$inputs/manifests/shop.yaml" "$scratch/manifests"
  "${run[@]}" &
  local pid=$!
  wait_until_applied 127.63.0.21
  kill "$pid"
  wait "$pid"
  copy_state state
  find state -path '*/modules/*' -type f -exec ln -sfr request-plugin.wasm {} \;
  # A record has the manifest's absolute path, and is named after its digest. The tests put their own path there.
  local record
  record=$scratch/state/last-good-manifests/$(printf %s "$scratch/manifests/shop.yaml" | sha256sum | cut -d' ' -f1)
  mkdir last-good-manifests
  sed "1s|$scratch||" "$record" >last-good-manifests/shop.yaml.txt
}

# Only the order in which the routes arrive decides who owns a host, and which violation is tolerated.
record_tenant_state() {
  rm -rf "$scratch"/{manifests,state}
  cp -r "$inputs/tenant-manifests" "$scratch/manifests"
  mv "$scratch/manifests/later.yaml" "$scratch"
  "${run[@]}" &
  local pid=$!
  wait_until_applied tolerated.internal

  mv "$scratch/later.yaml" "$scratch/manifests"
  wait_until_applied excepted.internal
  kill "$pid"
  wait "$pid"
  copy_state tenant-state
}

record_route_list() {
  copy_manifests
  "$binary" render --routes --haproxy "$haproxy" "$scratch/manifests" >routes.v1.jsonl
}

record_imported_site() {
  (cd "$inputs/own-configuration" && GREETING=hello "$binary" init "$scratch/edge" --from haproxy.cfg)
  sed -i 's|server old .*|{{ service_servers("default/app", 80) }}|' "$scratch/edge/values.haptic.yaml"
  cp "$inputs/own-configuration/app.yaml" "$scratch/edge"
  mv "$scratch/edge" imported-site
}

request() {
  curl --fail --silent --show-error --location --noproxy '*' --retry 120 --retry-delay 1 --retry-all-errors \
    --connect-to account.localhost:80:127.63.0.1:8080 --connect-to plugin.localhost:80:127.63.0.1:8080 --output /dev/null "$@"
}

start_site() {
  copy_manifests
  node "$fixtures/provider.mjs" http://127.63.0.31:9000 &
  "$binary" echo 127.63.0.11:9000=web &
  "${run[@]}" &
}

stop_site() {
  jobs -pr | xargs kill
  wait
}

# Prints the session cookie.
log_in() {
  request --header 'Accept: text/html' --cookie-jar "$scratch/cookies" http://account.localhost/
  awk '$6 ~ /^haptic-.*-0$/ { print $6 "=" $7 }' "$scratch/cookies"
}

record_session() {
  start_site
  log_in >session-cookie.txt
  stop_site
}

record_store() {
  redis-server --bind 127.63.0.41 --save '' >/dev/null &
  HAPTIC_RATE_LIMIT_STORE=redis://127.63.0.41 start_site
  log_in >stored-session-cookie.txt
  request http://plugin.localhost/write
  redis-cli -h 127.63.0.41 --raw --eval "$fixtures/dump-store.lua" >store.txt
  stop_site
  grep -q haptic:session: store.txt || { echo "error: the session is not in the store: record it again" >&2 && exit 1; }
}

# build_guest PACKAGE FILE
build_guest() {
  local flags
  flags="--remap-path-prefix=$(rustc --print sysroot)=/rust --remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=/cargo"
  flags+=" --remap-path-prefix=$checkout=/haptic --remap-path-prefix=$scratch=/build"
  (cd "$checkout/plugins" && RUSTFLAGS=$flags cargo build --locked --release --package "$1" \
    --target wasm32-wasip2 --target-dir "$scratch/target")
  install -m 644 "$scratch/target/wasm32-wasip2/release/${1//-/_}.wasm" "$2"
}

record_plugins() {
  if [ -f "$inputs/plugins-from" ]; then
    tar --zstd -xf "$fixtures/$(cat "$inputs/plugins-from")/recorded.tar.zst" request-plugin.wasm route-validator.wasm
    return
  fi

  export CARGO_PROFILE_RELEASE_LTO=true CARGO_PROFILE_RELEASE_OPT_LEVEL=z CARGO_PROFILE_RELEASE_STRIP=true
  build_guest request request-plugin.wasm
  build_guest require-login route-validator.wasm
  sed -i "s/^  sha256: .*/  sha256: $(sha256sum <request-plugin.wasm | cut -d' ' -f1)/" "$inputs/manifests/policies.yaml"
}

record_archive() {
  "$binary" --version | cut -d' ' -f2 >version
  cp -rL "$checkout/charts/libraries" libraries
  (record_plugins)
  record_state
  record_tenant_state
  record_route_list
  record_imported_site
  record_session
  record_store
  tar --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 -c -- * | zstd --quiet -19 >"$inputs/recorded.tar.zst"
}

export LC_ALL=C
case $part in
  all)
    record_archive
    record_names
    ;;
  archive) record_archive ;;
  names) record_names ;;
  *) echo "$usage" >&2 && exit 2 ;;
esac
