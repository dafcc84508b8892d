# The environment variables in docs/reference/cli.md. A test compares the names with those in the sources. Links are relative
# to the page.
- name: HAPTIC_LOG
  commands: All that log
  meaning: "The log filter, such as `debug`. Default: `info`."
- name: HAPTIC_HAPROXY_DIR
  commands: All that use HAProxy
  meaning: "A directory of HAProxy binaries named `haproxy-VERSION`; see `--haproxy`. Default: `~/.cache/haptic/haproxy/bin`."
- name: PATH
  commands: All that use HAProxy, `plugin build`
  meaning: The search path for `haproxy` and for build tools.
- name: NO_COLOR
  commands: All that print findings
  meaning: Disables colour if it is not empty.
- name: TERM
  commands: All that print findings
  meaning: "`dumb` disables colour and progress."
- name: KUBECONFIG
  commands: "`doctor --cluster`"
  meaning: "The kubeconfig, or a list of files to merge. Default: `~/.kube/config`."
- name: POD_NAMESPACE
  commands: "`run --config`"
  meaning: The default of `--namespace`.
- name: POD_NAME
  commands: "`run --config`"
  meaning: "The replica's identity in leader election, which must be unique. Default: the host name."
- name: KUBERNETES_SERVICE_HOST
  commands: "`run --config`"
  meaning: The API server's address, unless `--kubeconfig` is set.
- name: KUBERNETES_SERVICE_PORT
  commands: "`run --config`"
  meaning: The API server's port, unless `--kubeconfig` is set.
- name: SSL_CERT_FILE
  commands: All that fetch or push plugins
  meaning: A CA bundle that replaces the system's CAs.
- name: SSL_CERT_DIR
  commands: "`run DIRECTORY`, `agent`"
  meaning: A directory of CAs that replaces the system's CAs for logins and request plugins.
- name: HAPTIC_RATE_LIMIT_STORE
  commands: "`run DIRECTORY`, `agent`"
  meaning: The URL of the [store](../routing/rate-limits.md#sharing-a-limit-between-all-pods).
- name: HAPTIC_RATE_LIMIT_STORE_PASSWORD
  commands: "`run DIRECTORY`, `agent`"
  meaning: The store's password.
- name: HAPTIC_RATE_LIMIT_STORE_TLS_DIR
  commands: "`run DIRECTORY`, `agent`"
  meaning: A directory with `ca.crt`, `tls.crt` and `tls.key` for the store.
- name: HAPTIC_REQUEST_PROXY
  commands: "`run DIRECTORY`, `agent`"
  meaning: The URL of an outbound proxy for logins and request plugins.
- name: HAPTIC_REQUEST_NO_PROXY
  commands: "`run DIRECTORY`, `agent`"
  meaning: The hosts that are reached without that proxy, separated by commas.
- name: HAPTIC_REGISTRY_PASSWORD
  commands: "`plugin push`"
  meaning: The password for `--username`.
- name: DOCKER_CONFIG
  commands: "`plugin push`, `plugin pull`, `plugin run`"
  meaning: "The directory whose `config.json` has registry credentials. Default: `~/.docker`."
- name: HAPTIC_CACHE
  commands: "`plugin build`, `plugin toolchain`"
  meaning: "The directory for the Python and JavaScript toolchains. Default: `$XDG_CACHE_HOME/haptic`."
- name: CARGO_TARGET_DIR
  commands: "`plugin build`"
  meaning: "Cargo's build directory, for Rust plugins. Default: `target`."
- name: CARGO_HOME
  commands: "`plugin build`"
  meaning: "Cargo's home directory, for Rust plugins. Default: `~/.cargo`."
- name: XDG_CACHE_HOME
  commands: All that load plugins, except `run`
  meaning: "Compiled plugins are cached in `haptic/plugin-cache` below this directory. Default: `~/.cache`."
- name: HOME
  commands: All
  meaning: The directory that `~` means in these defaults.
- name: HAPTIC_OUT_OF_DATE_FILE
  commands: "`agent`"
  meaning: A file that makes the pod [unready](../operations/components.md#unreachable-pods) while it has content.
