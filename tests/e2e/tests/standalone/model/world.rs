//! The model: tenants, Secrets and files, their random changes, and the behaviour that they should produce.

use std::{collections::BTreeSet, net::SocketAddr};

use anyhow::Result;
use fastrand::Rng;
use haptic_e2e::{CONFIG, Certificate, Echo, Shop, ingress};
use serde_json::{Value, json};

use super::{
    policies::{self, GATEWAY_PATHS, GATEWAY_PORT, HttpRoute, Policy},
    ratchet,
    view::{Probes, View, fingerprint},
};

const TENANTS: u8 = 6;
/// Echo servers per tenant.
const ADDRESSES: u8 = 4;
const SECRETS: usize = 4;
const PORT: u16 = 9100;
const HOSTS: [&str; 2] = ["a", "z"];
/// The path and type of a rule, and a request path that it matches.
const RULES: [(&str, &str, &str); 3] = [("/", "Prefix", "/"), ("/x", "Prefix", "/x/1"), ("/y", "Exact", "/y")];
const DENIABLE: [&str; 3] = ["/private", "/a;b", "/c<<"];
const SHOP: &str = "shop.localhost";
const UNKNOWN_HOST: &str = "unknown.test";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Changes {
    /// Changes that need no reload on any version of HAProxy.
    RuntimeOnly,
    Any,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Libraries {
    /// Those of the example. The tenants have plain Ingresses.
    Shop,
    /// The chart's defaults and `gateway`. Each tenant also has annotations and an HTTPRoute.
    ChartWithGateway,
    /// The same, with so many TLS routes that the render gate pauses.
    Large,
}

/// The state of the unit that can make HAProxy reject the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GateUnit {
    Valid,
    BrokenFile,
    BrokenDirective,
}

pub(crate) struct World {
    tenants: Vec<Tenant>,
    secrets: [Secret; SECRETS],
    denied: BTreeSet<&'static str>,
    page: u32,
    /// The round number. Its path is denied, which shows that the last change of a round has been applied.
    round: u32,
    gate: GateUnit,
    _servers: Vec<Echo>,
}

struct Tenant {
    number: u8,
    route: Option<Route>,
    pods: [Option<Pod>; 3],
    policy: Policy,
    http_route: Option<HttpRoute>,
}

struct Route {
    /// For each of [`HOSTS`]: its indexes into [`RULES`], and its Secret.
    hosts: [(BTreeSet<usize>, Option<usize>); 2],
    timeout: Option<u8>,
}

#[derive(Clone, Copy)]
struct Pod {
    address: u8,
    ready: bool,
}

enum Secret {
    Absent,
    Valid(Certificate),
    WrongKey,
}

// === impl World ===

impl World {
    /// Starts the tenants' servers and writes the first manifests.
    pub(crate) async fn create(shop: &Shop, random: &mut Rng, libraries: Libraries) -> Result<Self> {
        shop.write("common/model.yaml", include_str!("library.yaml"))?;
        shop.edit(
            CONFIG,
            "  libraryRefs:\n",
            "  libraryRefs:\n    - {name: model, revision: \"1\"}\n",
        )?;
        let deployment = "{driftPreventionInterval: 700ms, minDeploymentInterval: 200ms}";
        shop.edit(CONFIG, "\nspec:\n", &format!("\nspec:\n  deployment: {deployment}\n"))?;
        if libraries == Libraries::Large {
            crate::large::add_tls_routes(shop)?;
        }
        if libraries != Libraries::Shop {
            shop.add_libraries(&["annotations", "gateway"])?;
            shop.add_gateway(GATEWAY_PORT)?;
            shop.apply("model-users", &[policies::users()])?;
        }
        let mut tenants = Vec::new();
        let mut servers = Vec::new();
        for number in 0..TENANTS {
            let pods = [
                Some(Pod {
                    address: 0,
                    ready: true,
                }),
                None,
                None,
            ];
            let mut tenant = Tenant {
                number,
                route: Some(Route::random(random)),
                pods,
                policy: Policy::Plain,
                http_route: None,
            };
            if libraries != Libraries::Shop {
                tenant.change_policies(shop, random)?;
            }
            for address in 0..ADDRESSES {
                let address = SocketAddr::new(tenant.address(shop, address).parse()?, PORT);
                servers.push(Echo::start(&tenant.name(), address).await?);
            }
            tenant.write_route(shop)?;
            tenant.write_pods(shop)?;
            tenants.push(tenant);
        }
        let secrets = [const { Secret::Absent }; SECRETS];
        let denied = BTreeSet::new();
        let gate = GateUnit::Valid;
        let mut world = Self {
            tenants,
            secrets,
            denied,
            page: 0,
            round: 0,
            gate,
            _servers: servers,
        };
        world.set_gate_unit(shop, gate)?;
        world.end_round(shop)?;
        Ok(world)
    }

    /// Makes one random change.
    pub(crate) fn change(&mut self, shop: &Shop, random: &mut Rng, changes: Changes) -> Result<()> {
        let tenant = &mut self.tenants[random.usize(..usize::from(TENANTS))];
        if tenant.http_route.is_some() && random.u8(..4) == 0 {
            return tenant.change_policies(shop, random);
        }
        match random.u8(..if changes == Changes::Any { 20 } else { 14 }) {
            0..4 => {
                let pod = Pod {
                    address: random.u8(..ADDRESSES),
                    ready: random.u8(..4) > 0,
                };
                tenant.pods[random.usize(..3)] = (random.u8(..4) > 0).then_some(pod);
                tenant.write_pods(shop)
            }
            4..9 if tenant.route.is_some() => {
                if let Some(route) = &mut tenant.route {
                    route.hosts = Route::random(random).hosts;
                }
                tenant.write_route(shop)
            }
            4..12 => self.change_secret(shop, random),
            12..14 => {
                let path = DENIABLE[random.usize(..DENIABLE.len())];
                if !self.denied.remove(path) {
                    self.denied.insert(path);
                }
                self.write_files(shop)
            }
            14..17 => {
                tenant.route = (random.u8(..3) > 0).then(|| Route::random(random));
                tenant.write_route(shop)
            }
            17 => self.change_page(shop),
            _ => write_bad_object(shop, random),
        }
    }

    pub(crate) fn end_round(&mut self, shop: &Shop) -> Result<()> {
        self.round += 1;
        ratchet::write(shop, self.round)?;
        self.write_files(shop)
    }

    pub(crate) fn round(&self) -> u32 {
        self.round
    }

    /// Makes a change that needs a reload.
    pub(crate) fn change_page(&mut self, shop: &Shop) -> Result<()> {
        self.page += 1;
        self.write_files(shop)
    }

    pub(crate) fn set_gate_unit(&mut self, shop: &Shop, gate: GateUnit) -> Result<()> {
        self.gate = gate;
        let page = if gate == GateUnit::BrokenFile {
            "no response\n"
        } else {
            "HTTP/1.1 503 Unavailable\r\n\r\n"
        };
        let timeout = if gate == GateUnit::BrokenDirective {
            "of-nothing"
        } else {
            "server"
        };
        write_config_map(shop, "gate", &json!({"page": page, "timeout": timeout}))
    }

    pub(crate) fn probes(&self) -> Probes {
        let hosts: Vec<_> = self
            .tenants
            .iter()
            .flat_map(|tenant| HOSTS.map(|host| tenant.host(host)))
            .collect();
        let routed = hosts
            .iter()
            .flat_map(|host| RULES.map(|(.., path)| (host.clone(), path.to_owned())));
        let shop_paths = DENIABLE
            .map(str::to_owned)
            .into_iter()
            .chain([self.round_path(), "/".to_owned()]);
        let open = ratchet::hosts(self.round + 1).map(|host| (host, "/".to_owned()));
        let requests = routed
            .chain(open)
            .chain(shop_paths.map(|path| (SHOP.to_owned(), path)))
            .collect();
        let with_routes = self.tenants.iter().filter(|tenant| tenant.http_route.is_some());
        let gateway_requests = with_routes
            .flat_map(|namespace| GATEWAY_PATHS.map(|path| (namespace.host("g"), path.to_owned())))
            .collect();
        Probes {
            requests,
            gateway_requests,
            server_names: hosts.into_iter().chain([UNKNOWN_HOST.to_owned()]).collect(),
        }
    }

    /// Describes each way in which a worker's behaviour differs from the model.
    pub(crate) fn differences(&self, shop: &Shop, view: &View) -> Vec<String> {
        let mut found = Vec::new();
        let mut expect = |key: String, expected: &str| {
            let seen = view.get(&key);
            // A bare 403 stands for any page.
            if seen.map(|seen| {
                if expected == "403" {
                    seen.split(' ').next().unwrap_or(seen)
                } else {
                    seen
                }
            }) != Some(expected)
            {
                found.push(format!("{key}: {seen:?}, but the model has {expected:?}"));
            }
        };
        let denied = format!("403 page {}.", self.page);
        let default = view.get(&format!("TLS {UNKNOWN_HOST}"));
        expect(format!("GET {SHOP}{}", self.round_path()), &denied);
        for path in DENIABLE {
            expect(
                format!("GET {SHOP}{path}"),
                if self.denied.contains(path) { &denied } else { "200 web" },
            );
        }
        for host in ratchet::hosts(self.round + 1) {
            expect(format!("GET {host}/"), "200 new");
        }
        if self.gate == GateUnit::Valid {
            expect("backend model-gate".to_owned(), "");
        }
        for tenant in &self.tenants {
            let ready = tenant.pods.iter().flatten().filter(|pod| pod.ready);
            let mut addresses: Vec<_> = ready
                .map(|pod| format!("{}:{PORT}", tenant.address(shop, pod.address)))
                .collect();
            addresses.sort();
            let routed = if addresses.is_empty() {
                "503".to_owned()
            } else {
                format!("200 {}", tenant.name())
            };
            if tenant.route.is_some() {
                expect(format!("backend shop_{0}_{0}_80", tenant.name()), &addresses.join(" "));
            }
            if let Some(route) = &tenant.http_route {
                for path in GATEWAY_PATHS {
                    expect(
                        format!("GET {}{path}", tenant.host("g")),
                        route.status(path).as_ref().unwrap_or(&routed),
                    );
                }
            }
            let routed = tenant.policy.status().unwrap_or(&routed);
            for (index, host) in HOSTS.map(|host| tenant.host(host)).iter().enumerate() {
                let route = tenant.route.as_ref().map(|route| &route.hosts[index]);
                let route = route.filter(|(rules, _)| !rules.is_empty());
                for (rule, (.., path)) in RULES.iter().enumerate() {
                    let matches = route.is_some_and(|(rules, _)| rules.contains(&rule) || rules.contains(&0));
                    expect(format!("GET {host}{path}"), if matches { routed } else { "404" });
                }
                match route
                    .and_then(|(_, secret)| *secret)
                    .map(|secret| &self.secrets[secret])
                {
                    Some(Secret::Valid(certificate)) => expect(format!("TLS {host}"), &fingerprint(&certificate.der)),
                    Some(Secret::Absent) | None => expect(format!("TLS {host}"), default.unwrap_or_default()),
                    // Either the default certificate or the last valid one, depending on which versions haptic saw.
                    Some(Secret::WrongKey) => {}
                }
            }
        }
        found
    }

    fn change_secret(&mut self, shop: &Shop, random: &mut Rng) -> Result<()> {
        let number = random.usize(..SECRETS);
        let name = secret_name(number);
        let certificate = Certificate::issue("tenant.test")?;
        let (manifest, secret) = match random.u8(..8) {
            0..2 => (String::new(), Secret::Absent),
            2 => (
                certificate
                    .with_key_from(&Certificate::issue("other.test")?)
                    .manifest(&name),
                Secret::WrongKey,
            ),
            _ => (certificate.manifest(&name), Secret::Valid(certificate)),
        };
        self.secrets[number] = secret;
        write_or_remove(shop, &name, &manifest)
    }

    fn round_path(&self) -> String {
        format!("/round-{}", self.round)
    }

    fn write_files(&self, shop: &Shop) -> Result<()> {
        let denied = self
            .denied
            .iter()
            .fold(self.round_path(), |text, path| text + "\n" + path);
        write_config_map(shop, "files", &json!({"denied": denied, "page": self.page.to_string()}))
    }
}

// === impl Tenant ===

impl Tenant {
    fn name(&self) -> String {
        format!("tenant{}", self.number)
    }

    fn host(&self, label: &str) -> String {
        format!("{label}.{}.test", self.name())
    }

    fn address(&self, shop: &Shop, index: u8) -> String {
        shop.address(100 + self.number * ADDRESSES + index)
    }

    fn change_policies(&mut self, shop: &Shop, random: &mut Rng) -> Result<()> {
        let name = self.name();
        let route = HttpRoute::random(random);
        write_or_remove(
            shop,
            &format!("{name}-http-route"),
            &format!("{}\n", route.manifest(&name, &self.host("g"))),
        )?;
        self.policy = Policy::random(random);
        self.http_route = Some(route);
        self.write_route(shop)
    }

    fn write_route(&self, shop: &Shop) -> Result<()> {
        let name = self.name();
        let Some(route) = &self.route else {
            return write_or_remove(shop, &format!("{name}-route"), "");
        };
        let mut rules = Vec::new();
        let mut tls = Vec::new();
        for (label, (paths, secret)) in HOSTS
            .iter()
            .zip(&route.hosts)
            .filter(|(_, (paths, _))| !paths.is_empty())
        {
            let backend = json!({"service": {"name": name, "port": {"number": 80}}});
            let path = |&rule: &usize| json!({"path": RULES[rule].0, "pathType": RULES[rule].1, "backend": backend});
            rules.push(json!({"host": self.host(label), "http": {"paths": paths.iter().map(path).collect::<Value>()}}));
            tls.extend(secret.map(|secret| json!({"hosts": [self.host(label)], "secretName": secret_name(secret)})));
        }
        let timeout = route
            .timeout
            .map(|seconds| ("haptic.rs/timeout-server", format!("{seconds}s")));
        // The model's client uses HTTP, also for hosts with a certificate.
        let plain_http =
            matches!(self.policy, Policy::Password).then(|| ("haptic.rs/https-redirect", "false".to_owned()));
        let annotations: Value = timeout
            .into_iter()
            .chain(self.policy.annotation())
            .chain(plain_http)
            .collect();
        let object = json!({
            "apiVersion": "networking.k8s.io/v1",
            "kind": "Ingress",
            "metadata": {"name": name, "namespace": "shop", "annotations": annotations},
            "spec": {"ingressClassName": "haptic", "rules": rules, "tls": tls},
        });
        write_or_remove(shop, &format!("{name}-route"), &format!("{object}\n"))
    }

    fn write_pods(&self, shop: &Shop) -> Result<()> {
        let name = self.name();
        let endpoints = self.pods.iter().enumerate().filter_map(|(slot, pod)| {
            let Pod { address, ready } = (*pod)?;
            Some(json!({
                "addresses": [self.address(shop, address)],
                "conditions": {"ready": ready, "serving": ready, "terminating": !ready},
                "targetRef": {"kind": "Pod", "namespace": "shop", "name": format!("pod-{slot}")},
            }))
        });
        let service = json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": name, "namespace": "shop"},
            "spec": {"ports": [{"name": "http", "port": 80, "targetPort": PORT}]},
        });
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {"name": name, "namespace": "shop", "labels": {"kubernetes.io/service-name": name}},
            "addressType": "IPv4",
            "ports": [{"name": "http", "port": PORT, "protocol": "TCP"}],
            "endpoints": endpoints.collect::<Value>(),
        });
        write_or_remove(shop, &format!("{name}-pods"), &format!("{service}\n---\n{slice}\n"))
    }
}

// === impl Route ===

impl Route {
    /// Generates a route with at least one rule, so that replacing its hosts keeps its backend.
    fn random(random: &mut Rng) -> Self {
        let mut hosts = HOSTS.map(|_| {
            let rules: BTreeSet<_> = (0..RULES.len()).filter(|_| random.u8(..3) == 0).collect();
            (rules, (random.u8(..4) > 0).then(|| random.usize(..SECRETS)))
        });
        hosts[random.usize(..HOSTS.len())].0.insert(random.usize(..RULES.len()));
        Self {
            hosts,
            timeout: random.bool().then(|| random.u8(30..32)),
        }
    }
}

/// Writes an object that haptic must reject, in whole or in part, without any effect on others.
fn write_bad_object(shop: &Shop, random: &mut Rng) -> Result<()> {
    let name = format!("bad{}", random.u8(..3));
    let host = format!("{name}.test");
    let manifest = match random.u8(..7) {
        0 => ingress(&name, SHOP, "/", &[], "tenant0"),
        1 => ingress(
            &name,
            &host,
            "/",
            &[("haptic.rs/backend-protocol", "first\n  shutdown")],
            "tenant0",
        ),
        2 => ingress(
            &name,
            &host,
            &format!("/{}{SHOP}/", "p".repeat(random.usize(16_330..16_400))),
            &[],
            "tenant0",
        ),
        3 => ingress(&name, "Not A Host", "/", &[], "tenant0"),
        4 => ingress(&name, &host, "/", &[], "no-such-service"),
        5 => "kind: Ingress\n  metadata: [unclosed\n".to_owned(),
        _ => String::new(),
    };
    write_or_remove(shop, &name, &manifest)
}

fn secret_name(number: usize) -> String {
    // The shop's own Secrets sort between these.
    format!("{}-secret", ["a", "b", "t", "z"][number])
}

fn write_config_map(shop: &Shop, name: &str, data: &Value) -> Result<()> {
    let metadata = json!({"name": name, "namespace": "shop"});
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
    write_or_remove(shop, name, &format!("{object}\n"))
}

/// An empty manifest removes the file.
fn write_or_remove(shop: &Shop, name: &str, manifest: &str) -> Result<()> {
    let path = format!("standalone/{name}.yaml");
    if !manifest.is_empty() {
        shop.write(&path, manifest)
    } else if shop.manifests().join(&path).exists() {
        shop.remove(&path)
    } else {
        Ok(())
    }
}
