//! Decides which ports of an imported configuration belong on the load balancer.

use std::{collections::BTreeMap, net::IpAddr};

use haptic_api::PortProtocol;
use haptic_model::syntax::{self, ListenAddress};
use serde::Serialize;

/// The longest range of ports that is added to the Service.
const MAX_PORT_RANGE: usize = 100;

/// A port that other machines can reach.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_field_names, reason = "`port` is the name in the JSON output")]
pub(super) struct Port {
    pub(super) port: u16,
    pub(super) protocol: PortProtocol,
    /// The header of the section that binds it.
    pub(super) section: String,
    /// Why the port stays off the Service, if it does.
    pub(super) internal_because: Option<&'static str>,
    /// The stats page or metrics that the port serves.
    pub(super) management: Option<&'static str>,
}

/// The sections that have been read so far.
#[derive(Default)]
pub(super) struct Sections {
    sections: Vec<Section>,
    pub(super) has_privileged_port: bool,
}

#[derive(Default)]
struct Section {
    keyword: String,
    name: String,
    binds: Vec<Bind>,
    management: Option<Management>,
    inherits_management: bool,
    has_servers: bool,
    /// Whether rules respond to requests without a server.
    has_responses: bool,
    backends: Vec<String>,
}

struct Bind {
    port: u16,
    protocol: PortProtocol,
    has_private_address: bool,
}

/// What a section reveals about HAProxy itself.
#[derive(Clone, Copy, Default)]
struct Management {
    has_stats_page: bool,
    has_login: bool,
}

// === impl Sections ===

impl Sections {
    pub(super) fn read_line(&mut self, words: &[&str], notes: &mut Vec<String>) {
        if words.first().is_some_and(|keyword| syntax::is_section(keyword)) {
            return self.open(words);
        }
        let Some(section) = self.sections.last_mut().filter(|section| section.keyword != "peers") else {
            return;
        };
        match *words {
            [keyword @ ("bind" | "dgram-bind"), addresses, ..] => {
                for address in addresses.split(',') {
                    let Some(parsed) = ListenAddress::parse(address) else {
                        continue;
                    };
                    self.has_privileged_port |= *parsed.ports.start() < 1024;
                    section.add_bind(keyword, address, parsed, notes);
                }
            }
            ["stats", setting, ..] if section.keyword != "global" => {
                let management = section.own_management();
                management.has_stats_page = true;
                management.has_login |= setting == "auth" || words.contains(&"auth");
            }
            ["http-request", "use-service", "prometheus-exporter", ..] => _ = section.own_management(),
            ["server" | "server-template" | "dispatch", ..] | ["option", "transparent"] => section.has_servers = true,
            ["redirect", ..] | ["http-request", "redirect" | "return" | "use-service", ..] => {
                section.has_responses = true;
            }
            ["use_backend" | "default_backend", name, ..] => section.backends.push(name.to_owned()),
            _ => {}
        }
    }

    /// Returns each port once, in ascending order.
    pub(super) fn ports(&self) -> Vec<Port> {
        let mut ports = BTreeMap::new();
        for section in &self.sections {
            let backends: Vec<_> = section.backends.iter().map(|name| self.backend(name)).collect();
            let reachable = || std::iter::once(section).chain(backends.iter().flatten().copied());
            let management = reachable().find_map(|section| section.management);
            // A computed name may select any backend.
            let has_traffic = backends.iter().any(Option::is_none) || reachable().any(Section::has_traffic);
            for &Bind {
                port,
                protocol,
                has_private_address,
            } in &section.binds
            {
                let internal_because = if management.is_some() && !has_traffic {
                    Some("it serves no traffic")
                } else {
                    has_private_address.then_some("it has a private address")
                };
                let header = format!("{} {}", section.keyword, section.name);
                let management = management.map(Management::describe);
                let entry = Port {
                    port,
                    protocol,
                    section: header,
                    internal_because,
                    management,
                };
                let key = (port, protocol == PortProtocol::Udp);
                if internal_because.is_none() || !ports.contains_key(&key) {
                    ports.insert(key, entry);
                }
            }
        }
        ports.into_values().collect()
    }

    fn open(&mut self, header: &[&str]) {
        let mut defaults = self.sections.iter().filter(|section| section.keyword == "defaults");
        let parent = match header {
            [.., "from", name] => defaults.rfind(|section| section.name == *name),
            ["frontend" | "backend" | "listen", ..] => defaults.next_back(),
            _ => None,
        };
        let section = Section {
            keyword: header[0].to_owned(),
            name: header.get(1).copied().unwrap_or_default().to_owned(),
            management: parent.and_then(|parent| parent.management),
            inherits_management: true,
            backends: parent.map_or_default(|parent| parent.backends.clone()),
            ..Section::default()
        };
        self.sections.push(section);
    }

    fn backend(&self, name: &str) -> Option<&Section> {
        let is_backend = |section: &Section| matches!(section.keyword.as_str(), "backend" | "listen");
        self.sections
            .iter()
            .find(|section| is_backend(section) && section.name == name)
    }
}

// === impl Section ===

impl Section {
    fn own_management(&mut self) -> &mut Management {
        self.inherits_management = false;
        self.management.get_or_insert_default()
    }

    /// A redirect beside a section's own stats page usually leads to that page.
    fn has_traffic(&self) -> bool {
        self.has_servers || (self.has_responses && self.inherits_management)
    }

    fn add_bind(&mut self, keyword: &str, address: &str, parsed: ListenAddress, notes: &mut Vec<String>) {
        let ListenAddress { is_tcp, ip, ports } = parsed;
        if ip.is_some_and(|ip| ip.is_loopback()) || address.starts_with("localhost:") {
            return;
        }
        if !ip.is_some_and(|ip| ip.is_unspecified()) {
            notes.push(format!(
                "a pod cannot bind {address}; for a cluster, write `:{}`",
                ports.start()
            ));
        }
        if ports.len() > MAX_PORT_RANGE {
            let remedy = "use haproxy.hostNetwork";
            return notes.push(format!(
                "the Service gets no range of more than {MAX_PORT_RANGE} ports; {remedy}"
            ));
        }
        let protocol = if is_tcp && keyword == "bind" {
            PortProtocol::Tcp
        } else {
            PortProtocol::Udp
        };
        let has_private_address = ip.is_none_or(is_private);
        self.binds.extend(ports.map(|port| Bind {
            port,
            protocol,
            has_private_address,
        }));
    }
}

fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_private() || address.is_link_local(),
        IpAddr::V6(address) => address.is_unique_local() || address.is_unicast_link_local(),
    }
}

// === impl Management ===

impl Management {
    fn describe(self) -> &'static str {
        match self {
            Self {
                has_stats_page: false, ..
            } => "the metrics",
            Self { has_login: true, .. } => "a stats page",
            Self { has_login: false, .. } => "a stats page without `stats auth`",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the public ports of a configuration whose lines are separated by semicolons.
    fn public_ports(config: &str) -> Vec<u16> {
        let mut sections = Sections::default();
        for line in config.split("; ") {
            sections.read_line(&line.split(' ').collect::<Vec<_>>(), &mut Vec::new());
        }
        sections
            .ports()
            .iter()
            .filter(|port| port.internal_because.is_none())
            .map(|port| port.port)
            .collect()
    }

    #[test]
    fn only_ports_with_traffic_on_a_public_address_are_public() {
        for (config, expected) in [
            (
                "listen web; bind :80; server a a:1; listen s; bind :8404; stats enable",
                &[80][..],
            ),
            (
                "frontend s; bind :8405; http-request use-service prometheus-exporter",
                &[],
            ),
            ("frontend s; bind :9000; default_backend b; backend b; stats uri /", &[]),
            ("listen s; bind :9000; stats uri /stats; redirect location /stats", &[]),
            (
                "defaults; stats enable; frontend r; bind :80; redirect scheme https; listen s; bind :9000",
                &[80],
            ),
            (
                "frontend web; bind :80; stats uri /stats; use_backend %[hdr(host)]",
                &[80],
            ),
            (
                "listen db; bind 10.0.0.1:5432,192.0.2.1:5433,127.0.0.1:5434; server a a:1",
                &[5433],
            ),
            (
                "global; stats socket :9999; peers p; bind :1024; frontend web; bind :80-81",
                &[80, 81],
            ),
        ] {
            assert_eq!(public_ports(config), expected, "{config}");
        }
    }
}
