#!/usr/bin/env bash
# Runs the Gateway API conformance suite against the Helm chart in the test cluster. See
# docs/development/testing.md#gateway-api-conformance.
set -euo pipefail

USAGE='usage: conformance.sh COMMAND

  run [TEST...] [--FLAG...]    start a temporary cluster, install the chart, run the tests and stop the cluster

  up [HELM_FLAG...]            start a cluster that stays up, and install the chart and the CRDs
  upgrade [HELM_FLAG...]       deploy the current chart and the images of "make cluster-images" to it
  test [TEST...] [--FLAG...]   run tests in it; a FLAG is passed to the suite
  logs [controller|haproxy]    print the logs of those pods
  config                       print the haproxy.cfg of one pod
  kubectl ARGS..., helm ARGS...
  down                         stop it

Without a TEST, all tests run.

environment:
  HAPROXY_VERSION          default 3.4
  HAPTIC_CONFORMANCE_DIR   the directory of the cluster that stays up'

repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
cache=${HAPTIC_CACHE:-$HOME/.cache/haptic}
tools=${HAPTIC_REGISTRY_TOOLS_DIR:-$cache/go/bin}
layout=$cache/cluster-images/images
chart=$repository/charts/haptic
suite=$tools/gateway-conformance
# Pods run as unprivileged users, which cannot enter root's home directory.
dir=${HAPTIC_CONFORMANCE_DIR:-${TMPDIR:-/tmp}/haptic-conformance-$(id -u)}

PROFILES=GATEWAY-HTTP,GATEWAY-GRPC,GATEWAY-TLS,GATEWAY-TCP
# The cluster assigns 10.99.0.0/16 in ascending order, so no other Service gets the usable address.
USABLE_ADDRESS=10.99.255.1
UNUSABLE_ADDRESS=10.98.0.1
WAIT_SECONDS=300

say() { printf 'conformance: %3d s  %s\n' "$SECONDS" "$*"; }
fail() { printf 'conformance: error: %s\n' "$*" >&2; exit 1; }
kubectl() { "$tools/haptic-cluster" kubectl --kubeconfig "$dir/kubeconfig" --cache-dir "$dir/kubectl" "$@"; }
helm() { "${HELM:-$tools/helm4}" --kubeconfig "$dir/kubeconfig" --namespace haptic "$@"; }
logs() { kubectl -n haptic logs --selector "app.kubernetes.io/component=$1" --tail=-1 "${@:2}"; }
need_cluster() { [ -S "$dir/control.sock" ] || fail "no cluster is running in $dir: run $0 up"; }

# === The cluster ===

# Prints the image table. The suite's CoreDNS only has to be ready, because the UDP tests do not run.
images() {
  local version release
  release=$(sed -n 's/^version: //p' "$chart/Chart.yaml")
  local backend='"entrypoint": ["/echo-basic"], "user": 65532, "binds": {"/echo-basic": "'$suite/echo-basic'"}'
  echo '{'
  for version in 3.2 3.4; do
    printf '"haptic-haproxy:%s": {"layout": "%s", "reference": "haptic-haproxy:%s"},\n' "$version" "$layout" "$release-$version"
  done
  cat <<JSON
"haptic": {"layout": "$layout", "reference": "haptic:$release"},
"gateway-conformance": {"entrypoint": ["/suite"], "binds": {"/suite": "$suite/suite"}},
"registry.k8s.io/gateway-api/conformance/echo-basic": {$backend, "env": {"GOMAXPROCS": "1"}},
"registry.k8s.io/coredns/coredns": {$backend, "env": {"GOMAXPROCS": "1", "UDP_ECHO_SERVER": "1"}}
}
JSON
}

up() {
  local file
  for file in "$tools/haptic-cluster" "$suite/suite" "$layout/index.json"; do
    [ -e "$file" ] || fail "$file is missing: run make cluster-tools helm-tools conformance-tools cluster-images"
  done
  if "$tools/haptic-cluster" ctl --dir "$dir" components &>/dev/null; then
    fail "a cluster is already running in $dir: run $0 upgrade, or $0 down"
  fi
  mkdir -p "$dir"
  rm -f "$dir/haproxy-version"
  images >"$dir/images.json"
  say "starting the cluster in $dir"
  "$tools/haptic-cluster" up --dir "$dir" --images "$dir/images.json" --load-balancers --detach >"$dir/cluster.json"

  say "installing the chart"
  helm install haptic-crds "$repository/charts/haptic-crds" --create-namespace >/dev/null
  kubectl wait --for=condition=Established crd --all >/dev/null
  deploy "$@"
  await_release
  # The controller is already running, so the suite also shows that it notices new CRDs.
  say "installing the Gateway API CRDs and the GatewayClass"
  kubectl apply --server-side -f "$suite/crds" >/dev/null
  kubectl wait --for=condition=Established crd --all >/dev/null
  deploy "$@"
}

# === The release ===

binary_stamp() { stat -c %Y "$layout/index.json"; }

# Installs or upgrades the chart. The pods restart if the binary has changed.
deploy() {
  local binary version=${HAPROXY_VERSION:-$(cat "$dir/haproxy-version" 2>/dev/null || echo 3.4)}
  [[ $version == 3.[24] ]] || fail "no image has HAProxy $version: set HAPROXY_VERSION to 3.2 or 3.4"
  echo "$version" >"$dir/haproxy-version"
  binary=$(binary_stamp)
  cat >"$dir/values.yaml" <<YAML
gateway: {enabled: true, service: {aliases: true}}
controller: {replicas: 1, haproxyVersions: ["$version"], image: {pullPolicy: Always}, podLabels: {binary: "$binary"}}
haproxy: {version: "$version", image: {tag: "$version", pullPolicy: Always}, podLabels: {binary: "$binary"}}
YAML
  helm upgrade --install haptic "$chart" --values "$dir/values.yaml" "$@" >/dev/null
}

# Waits for the load gate's result for the current generation, and then for the pods.
await_release() {
  local generation observed status message deadline=$((SECONDS + WAIT_SECONDS)) accepted='.status.conditions[?(@.type=="Accepted")]'
  while :; do
    IFS='|' read -r -d '' generation observed status message < <(kubectl -n haptic get htplcfg haptic \
      -o "jsonpath={.metadata.generation}|{$accepted.observedGeneration}|{$accepted.status}|{$accepted.message}") || true
    if [ "$observed" = "$generation" ] && [ "$status" = True ]; then break; fi
    if [ "$observed" = "$generation" ] && [ "$status" = False ]; then fail "the configuration was rejected: $message"; fi
    [ $SECONDS -lt $deadline ] || { logs controller --tail=20 >&2; fail "the configuration was not accepted in $WAIT_SECONDS s"; }
    sleep 1
  done
  kubectl -n haptic rollout status deployment --timeout "${WAIT_SECONDS}s" >/dev/null
}

upgrade() {
  deploy "$@"
  # A controller with the previous binary would validate the configuration with its own libraries.
  kubectl -n haptic delete replicasets --cascade=foreground \
    --selector "app.kubernetes.io/component=controller,binary!=$(binary_stamp)" >/dev/null
  # A new binary leaves the configuration's generation as it is. A new generation shows when that binary has validated it.
  kubectl -n haptic patch htplcfg haptic --type merge \
    -p '{"spec": {"templateSnippets": {"conformance-upgrade": {"template": "{# '"$(date +%s%N)"' #}"}}}}' >/dev/null
  await_release
}

# === The suite ===

# Removes what an earlier run left, except for most backends. Each run issues new certificates, which a backend only
# reads when it starts.
reset_suite() {
  local namespace secret name
  kubectl -n default delete pod suite --ignore-not-found --grace-period=1 >/dev/null
  kubectl delete --all --all-namespaces \
    gateways,listenersets,httproutes,grpcroutes,tlsroutes,tcproutes,referencegrants,backendtlspolicies >/dev/null
  kubectl get deployments --all-namespaces --no-headers \
    -o 'custom-columns=:.metadata.namespace,:.metadata.name,:.spec.template.spec.volumes[*].secret.secretName' |
    while read -r namespace name secret; do
      if [[ $namespace = gateway-conformance-* && $secret != '<none>' ]]; then
        kubectl -n "$namespace" delete "deployment/$name" "secret/${secret%%,*}" --ignore-not-found --cascade=foreground >/dev/null
      fi
    done
}

# start_suite OUTPUT FLAG...: starts the suite's pod. It dials the Gateways' addresses, so it must run in the cluster.
start_suite() {
  local output=$1 version
  shift
  version=$(sed -n 's/^appVersion: "\(.*\)"$/\1/p' "$chart/Chart.yaml")
  kubectl apply -f - >/dev/null <<YAML
{apiVersion: v1, kind: ServiceAccount, metadata: {name: suite, namespace: default}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: suite}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: suite, namespace: default}]
---
apiVersion: v1
kind: Pod
metadata: {name: suite, namespace: default}
spec:
  serviceAccountName: suite
  restartPolicy: Never
  volumes: [{name: output, hostPath: {path: "$output"}}]
  containers:
    - name: suite
      image: gateway-conformance
      volumeMounts: [{name: output, mountPath: /output}]
      args:
        # Unlike -test.v alone, this prints the result of each test as soon as it is known.
        - -test.v=test2json
        - -test.timeout=2h
        - --gateway-class=haptic
        - --conformance-profiles=$PROFILES
        - --usable-address=$USABLE_ADDRESS
        - --unusable-address=$UNUSABLE_ADDRESS
        - --cleanup-base-resources=false
        - --report-output=/output/report.yaml
        - --organization=haptic
        - --project=haptic
        - --url=https://haptic.rs
        - --contact=https://haptic.rs
        - --version=$version
$(printf "        - '%s'\n" "$@")
YAML
  kubectl -n default wait pod/suite --for=jsonpath='{.status.containerStatuses[0].containerID}' --timeout 60s >/dev/null
}

# results LOG PASS|FAIL|SKIP: prints the names of the tests with that result.
results() { sed -nE "s,^ *--- $2: TestConformance/([^/ ]+) .*,\1,p" "$1"; }

# summarize LOG TEST...: prints the results. Fails unless some test passed, none failed, and every named test passed.
summarize() {
  local log=$1 name passed status=0
  shift
  passed=$(results "$log" PASS)
  results "$log" SKIP | sed 's/^/skipped: /'
  results "$log" FAIL | sed 's/^/FAILED:  /'
  for name in "$@"; do
    grep -qE "^ *--- (PASS|FAIL|SKIP): TestConformance/$name " "$log" || echo "not run: $name"
    grep -qx "$name" <<<"$passed" || status=1
  done
  if ! grep -q '^=== RUN *TestConformance/' "$log"; then
    echo "no test started; the log ends with:"
    tail -n 20 "$log"
  fi
  say "$(results "$log" PASS | wc -l) passed, $(results "$log" FAIL | wc -l) failed, $(results "$log" SKIP | wc -l) skipped"
  [ -n "$passed" ] && grep -qx PASS "$log" && return $status
}

run_tests() {
  local argument output names=() flags=() selection='^TestConformance$'
  for argument in "$@"; do
    if [[ $argument = -* ]]; then flags+=("$argument"); else names+=("$argument"); fi
  done
  output=$cache/conformance/$(cat "$dir/haproxy-version")
  if [ ${#names[@]} -gt 0 ]; then
    output+=-subset
    selection+="/^($(IFS='|' && echo "${names[*]}"))\$"
  fi
  mkdir -p "$output"
  rm -f "$output"/{report.yaml,suite.log,controller.log,haproxy.log}
  # The suite reads the supported features once, when it starts.
  kubectl wait gatewayclass/haptic --for=jsonpath='{.status.supportedFeatures[0].name}' --timeout 120s >/dev/null ||
    { logs controller --tail=20 >&2; fail "the GatewayClass has no supported features in its status"; }
  say "running the suite; the report and the logs are in $output"
  start_suite "$output" "-test.run=$selection" "${flags[@]}"
  # In this mode, Go marks its own lines with a control character.
  kubectl -n default logs --follow suite | sed -u 's/\x16//g' | tee "$output/suite.log" |
    sed -unE 's,^ *--- (PASS|FAIL): TestConformance/([^/ ]+ ),  \1 \2,p'
  logs controller >"$output/controller.log" || true
  logs haproxy --prefix >"$output/haproxy.log" || true
  summarize "$output/suite.log" "${names[@]}"
}

command=${1:-}
shift || true
case $command in
  run)
    dir=$(mktemp -d "${TMPDIR:-/tmp}/haptic-conformance-XXXXXX")
    chmod 755 "$dir"
    trap '"$tools/haptic-cluster" down --dir "$dir" &>/dev/null || true; rm -rf "$dir"' EXIT
    # shellcheck disable=SC2119 # The arguments are for the suite.
    up
    run_tests "$@"
    ;;
  up) up "$@"; say "ready; the kubeconfig is $dir/kubeconfig" ;;
  upgrade) need_cluster; upgrade "$@"; say "upgraded" ;;
  test) need_cluster; reset_suite; run_tests "$@" ;;
  logs) need_cluster; if [[ ${1:--} = -* ]]; then logs controller "$@"; else logs "$@"; fi ;;
  config) need_cluster; kubectl -n haptic exec deployment/haptic-haproxy -- cat /data/base/haproxy.cfg ;;
  kubectl | helm) need_cluster; "$command" "$@" ;;
  down) "$tools/haptic-cluster" down --dir "$dir" ;;
  *) echo "$USAGE" >&2; exit 2 ;;
esac
