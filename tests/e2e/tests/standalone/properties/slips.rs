//! One slip never opens a protected route: a misplaced key, a deleted, emptied or broken file, or a restart.

use std::{fs, net::SocketAddr};

use anyhow::{Result, ensure};
use fastrand::Rng;
use haptic_e2e::{HaproxyBuild, Haptic, RunOptions, Shop, eventually, get, is_long_run, on_haproxy, seed, service};
use serde_json::{Value, json};

use super::{Apply, BACKEND_PORT, GATEWAY_PORT, Stage, ingress, pick};

const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";
/// No client of the test is in this network.
const OFFICE: &str = "192.0.2.0/24";

/// A protected route, with one file for it and one for its policy.
#[derive(Clone, Debug)]
struct Case {
    name: String,
    protection: Protection,
    slip: Slip,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Protection {
    NamedByIngress,
    ExtensionRef,
    TargetsIngress,
    TargetsRoute,
    BackendTls,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Slip {
    None,
    /// The route has this key in this field of its metadata, instead of its protection.
    MisplacedKey(&'static str, &'static str, &'static str),
    /// The policy's file has the second text instead of the first.
    Typo(&'static str, &'static str),
    /// The policy is replaced with another implementation's.
    ForeignPolicy,
    EmptiedFile,
    DeletedFile,
}

const PROTECTIONS: [Protection; 5] = [
    Protection::NamedByIngress,
    Protection::ExtensionRef,
    Protection::TargetsIngress,
    Protection::TargetsRoute,
    Protection::BackendTls,
];

const MISPLACED_KEYS: [Slip; 7] = [
    Slip::MisplacedKey("annotations", "haptic.io/allow-list", OFFICE),
    Slip::MisplacedKey("annotations", "haptic.io/route-policy", "office"),
    Slip::MisplacedKey("annotations", "ingress.haptic.rs/allow-list", OFFICE),
    Slip::MisplacedKey("annotations", "haptic.rs/alow-list", OFFICE),
    Slip::MisplacedKey("annotations", "haptic.rs/ip-whitelist", OFFICE),
    Slip::MisplacedKey("annotations", "nginx.org/basic-auth-secret", "users"),
    Slip::MisplacedKey("labels", "haptic.rs/route-policy", "office"),
];

const POLICY_SLIPS: [Slip; 13] = [
    Slip::Typo("\n  targetRefs", "\n\ttargetRefs"),
    Slip::Typo("\n  targetRefs", "\n  tragetRefs"),
    Slip::Typo("\n  allowList", "\nallowList"),
    Slip::Typo("/24", "/42"),
    Slip::Typo("haptic.rs/", "haptic.io/"),
    Slip::Typo("/v1", "/v2"),
    Slip::Typo("Policy\n", "Polcy\n"),
    Slip::Typo("apiVersion", "apiversion"),
    Slip::Typo("namespace", "namepsace"),
    Slip::Typo("spec:", "sepc:"),
    Slip::ForeignPolicy,
    Slip::EmptiedFile,
    Slip::DeletedFile,
];

// === impl Case ===

impl Case {
    fn new(name: &str, protection: Protection, slip: Slip) -> Self {
        Self {
            name: name.to_owned(),
            protection,
            slip,
        }
    }

    fn is_ingress(&self) -> bool {
        matches!(self.protection, Protection::NamedByIngress | Protection::TargetsIngress)
    }

    fn names_its_policy(&self) -> bool {
        matches!(self.protection, Protection::NamedByIngress | Protection::ExtensionRef)
    }

    /// Returns whether the user has plainly removed the protection.
    fn is_removed(&self) -> bool {
        self.slip == Slip::DeletedFile && !self.names_its_policy()
    }

    fn route(&self, slip: Slip) -> Value {
        let name = &self.name;
        let host = format!("{name}.slip.test");
        let mut route = if self.is_ingress() {
            ingress("shop", name, &host, &["/"], name, json!({}))
        } else {
            let rules = json!([{ "backendRefs": [{ "name": name, "port": 80 }] }]);
            json!({
                "apiVersion": format!("{GATEWAY_GROUP}/v1"), "kind": "HTTPRoute", "metadata": { "namespace": "shop", "name": name },
                "spec": { "parentRefs": [{ "name": "edge" }], "hostnames": [host], "rules": rules },
            })
        };

        if let Slip::MisplacedKey(field, key, value) = slip {
            route["metadata"][field][key] = value.into();
        } else if self.protection == Protection::NamedByIngress {
            route["metadata"]["annotations"]["haptic.rs/route-policy"] = json!(name);
        } else if self.protection == Protection::ExtensionRef {
            let reference = json!({ "group": "haptic.rs", "kind": "RoutePolicy", "name": name });
            route["spec"]["rules"][0]["filters"] = json!([{ "type": "ExtensionRef", "extensionRef": reference }]);
        }
        route
    }

    fn policy(&self, slip: Slip) -> String {
        let name = &self.name;
        let target = match self.protection {
            Protection::NamedByIngress | Protection::ExtensionRef => String::new(),
            Protection::TargetsIngress => format!("{{group: networking.k8s.io, kind: Ingress, name: {name}}}"),
            Protection::TargetsRoute => format!("{{group: {GATEWAY_GROUP}, kind: HTTPRoute, name: {name}}}"),
            Protection::BackendTls => format!("{{group: '', kind: Service, name: {name}}}"),
        };
        let (version, kind, field) = if slip == Slip::ForeignPolicy {
            (
                "gateway.envoyproxy.io/v1alpha1",
                "SecurityPolicy",
                "basicAuth: {users: {name: users}}".to_owned(),
            )
        } else if self.protection == Protection::BackendTls {
            let validation =
                "validation: {hostname: a.test, caCertificateRefs: [{group: '', kind: ConfigMap, name: absent}]}";
            (
                "gateway.networking.k8s.io/v1",
                "BackendTLSPolicy",
                validation.to_owned(),
            )
        } else {
            ("haptic.rs/v1alpha1", "RoutePolicy", format!("allowList: [{OFFICE}]"))
        };

        let text = format!(
            "apiVersion: {version}\nkind: {kind}\nmetadata: {{name: {name}, namespace: shop}}\n\
             spec:\n  targetRefs: [{target}]\n  {field}\n"
        );
        match slip {
            Slip::Typo(correct, wrong) => text.replacen(correct, wrong, 1),
            Slip::EmptiedFile => String::new(),
            _ => text,
        }
    }

    /// Writes the policy first, because a route is open before a policy with `targetRefs` arrives.
    fn write(&self, shop: &Shop, slip: Slip) -> Result<()> {
        let name = &self.name;
        let policy_file = format!("common/{name}-policy.yaml");
        if slip == Slip::DeletedFile {
            return shop.remove(&policy_file);
        }

        shop.write(&policy_file, &self.policy(slip))?;
        let backend = SocketAddr::new(shop.address(42).parse()?, BACKEND_PORT);
        shop.apply(name, &[service(name, backend, None), self.route(slip).to_string()])
    }

    /// Returns whether a request reaches the backend.
    async fn is_open(&self, http: SocketAddr) -> Result<bool> {
        let address = if self.is_ingress() {
            http
        } else {
            SocketAddr::new(http.ip(), GATEWAY_PORT)
        };
        Ok(get(address, &format!("{}.slip.test", self.name), "/")
            .await?
            .served_by()
            .is_some())
    }
}

/// Deploys the files, and checks that only the routes without protection are open at any time.
async fn deploy_and_check(stage: &mut Stage, cases: &[Case]) -> Result<()> {
    let http = stage.shop.http();
    let watch = async {
        loop {
            for case in cases.iter().filter(|case| !case.is_removed()) {
                // HAProxy may not be listening yet.
                if case.is_open(http).await.unwrap_or(false) {
                    return case;
                }
            }
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        deployed = stage.deploy(Vec::new(), Apply::AtRuntimeIfPossible) => deployed?,
        case = watch => anyhow::bail!("open during a change: {case:?}"),
    }

    for case in cases {
        if case.is_removed() {
            eventually(&format!("{case:?} to open"), async || {
                case.is_open(http).await.ok()?.then_some(())
            })
            .await;
        } else {
            ensure!(!case.is_open(http).await?, "open: {case:?}");
        }
    }
    Ok(())
}

/// Applies each slip to a protected route, or to the first version of one, and then restarts haptic.
async fn check_slips(haproxy: &HaproxyBuild, edited: Vec<Case>, new: Vec<Case>) -> Result<()> {
    let mut stage = Stage::open(haproxy, &[]).await?;
    let intact: Vec<_> = edited
        .iter()
        .map(|case| Case::new(&case.name, case.protection, Slip::None))
        .collect();
    for case in &intact {
        case.write(&stage.shop, Slip::None)?;
    }
    deploy_and_check(&mut stage, &intact).await?;

    let cases = [edited, new].concat();
    for case in &cases {
        case.write(&stage.shop, case.slip)?;
    }
    deploy_and_check(&mut stage, &cases).await?;

    stage.haptic.stop().await;
    drop(stage.haptic);
    stage.haptic = Haptic::start(&stage.shop, haproxy, RunOptions::default())?;
    deploy_and_check(&mut stage, &cases).await
}

async fn random_slips(haproxy: HaproxyBuild) -> Result<()> {
    let mut random = Rng::with_seed(seed()?);
    let mut edited = Vec::new();
    let mut new = Vec::new();
    for index in 0..if is_long_run() { 400 } else { 60 } {
        let mut case = Case::new(
            &format!("case-{index}"),
            pick(&mut random, &PROTECTIONS),
            pick(&mut random, &POLICY_SLIPS),
        );
        if case.names_its_policy() && random.bool() {
            case.slip = pick(&mut random, &MISPLACED_KEYS);
        }

        let needs_a_file = matches!(case.slip, Slip::EmptiedFile | Slip::DeletedFile);
        if needs_a_file || random.bool() {
            edited.push(case);
        } else {
            new.push(case);
        }
    }
    check_slips(&haproxy, edited, new).await
}

on_haproxy!(random_slips:
    #[ignore = "make test-proxy"] no_random_slip_opens_a_route_on_3_4 = "3.4",
);

async fn policy_slips(haproxy: HaproxyBuild) -> Result<()> {
    let mut edited = Vec::new();
    let mut new = Vec::new();
    for (row, protection) in PROTECTIONS.into_iter().enumerate() {
        for (column, slip) in POLICY_SLIPS.into_iter().enumerate() {
            edited.push(Case::new(&format!("edited-{row}-{column}"), protection, slip));
            if !matches!(slip, Slip::EmptiedFile | Slip::DeletedFile) {
                new.push(Case::new(&format!("new-{row}-{column}"), protection, slip));
            }
        }
    }
    check_slips(&haproxy, edited, new).await
}

on_haproxy!(policy_slips:
    #[ignore = "make test-proxy"] no_slip_in_a_policy_opens_its_route_on_3_4 = "3.4",
);

async fn broken_at_the_start(haproxy: HaproxyBuild) -> Result<()> {
    let mut stage = Stage::open(&haproxy, &[]).await?;
    stage.haptic.stop().await;
    drop(stage.haptic);
    fs::remove_dir_all(stage.shop.state().join("last-good-manifests"))?;
    let case = Case::new(
        "broken",
        Protection::TargetsIngress,
        Slip::Typo("\n  allowList", "\n\tallowList"),
    );
    case.write(&stage.shop, case.slip)?;

    stage.haptic = Haptic::start(&stage.shop, &haproxy, RunOptions::default())?;
    stage
        .haptic
        .wait_for_message(0, &["broken-policy.yaml:", "does not start", "next step"])
        .await;
    assert!(!case.is_open(stage.shop.http()).await.unwrap_or(false));

    case.write(&stage.shop, Slip::None)?;
    let foreign = Case::new("foreign", Protection::TargetsRoute, Slip::ForeignPolicy);
    foreign.write(&stage.shop, foreign.slip)?;
    deploy_and_check(&mut stage, &[case, foreign]).await?;
    stage
        .haptic
        .wait_for_message(0, &["cannot enforce SecurityPolicy shop/foreign", "HTTPRoute foreign"])
        .await;
    Ok(())
}

on_haproxy!(broken_at_the_start:
    #[ignore = "make test"] run_waits_for_a_broken_file_and_names_an_unenforced_policy_on_3_4 = "3.4",
);
