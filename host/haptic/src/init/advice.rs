//! The notes about the lines that an import keeps.

use haptic_model::servers::ServerDefaults;

/// The facts about the whole configuration on which a note depends.
#[derive(Default)]
pub(super) struct Adviser {
    pub(super) has_consistent_hash: bool,
    pub(super) has_peers: bool,
}

impl Adviser {
    /// Returns a note about a line that stays as it is, but behaves differently under haptic or in a cluster.
    pub(super) fn note(&self, section: &str, line: &str, words: &[&str]) -> Option<&'static str> {
        Some(match words {
            ["lua-prepend-path", _, "cpath"] | ["command", ..] | ["external-check", "command", ..] => {
                "programs and native modules are not copied; add them to the HAProxy image"
            }
            ["user", _, .., "insecure-password", _] | ["stats", "auth", ..] if !line.contains("\"$") => {
                "this password is now in the template; to get it into a Secret, write it as \"$STATS_PASSWORD\", \
                 set that variable, and import the file again"
            }
            ["stats", "admin", ..] => {
                "a change on the stats page reaches one pod, and is undone within a minute; \
                 see `haptic docs own-configuration#changes-by-hand`"
            }
            ["stats", "socket", address, ..] if !address.contains('/') => {
                "this socket stays off the Service; changes through it are undone within a minute"
            }
            ["stick-table", ..] if !self.has_peers => {
                "each HAProxy pod has its own table, which a reload empties; for sessions, prefer a cookie or a hash"
            }
            ["balance", algorithm, ..]
                if !self.has_consistent_hash
                    && *algorithm != "static-rr"
                    && !ServerDefaults::from_lines([line]).is_dynamic() =>
            {
                "add `hash-type consistent`, or each change of a Service's pods reloads and moves most clients"
            }
            ["load", ..] if words.contains(&"acme") => {
                "haptic undoes HAProxy's own renewals; remove `acme`, and renew the certificate's Secret instead"
            }
            ["peers", _] => {
                "a pod's name matches no peer, so each pod counts on its own, and a rate limit admits more; \
                 `haptic docs patterns#peers` has a section that finds the pods"
            }
            ["maxconn", _] if section == "global" => {
                "a pod needs about 64 KiB of memory and two files for each connection, and the chart's limit is 512 MiB; \
                 remove the line so that the agent derives it, or raise haproxy.resources"
            }
            ["nbthread" | "thread-groups", _] => {
                "threads beyond the pod's CPU limit are throttled; remove the line so that the agent derives their number"
            }
            ["cpu-map" | "cpu-set", ..] => {
                "a pod may not get these CPUs, and shares them with other pods; remove the line"
            }
            ["server", _, address, ..] if section != "peers" && is_loopback(address) => {
                "in a pod, this address is the pod itself; run the server as a Service, and write \
                 {{ service_servers(\"NAMESPACE/NAME\", PORT) }}"
            }
            _ => return None,
        })
    }
}

fn is_loopback(address: &str) -> bool {
    let address = address.split_once('@').map_or(address, |(_, rest)| rest);
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.starts_with("127.") || ["localhost", "::1", "[::1]"].contains(&host)
}
