//! Changes of checks and credentials: a request sees one policy whole, and other routes notice nothing.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures_util::future::try_join_all;
use haptic_e2e::{
    Connection, HaproxyBuild, Haptic, RunOptions, Shop, eventually, get, ingress, is_alive, on_haproxy,
    request_plugin::RequestPlugin,
};
use rustix::process::Signal;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::{
    agent::find_request_host,
    jwt::{ISSUER, key_set, token},
};
use crate::agent_service::pod::signal;

/// The routes, by the kind of their credentials.
const KINDS: [&str; 4] = ["jwt", "api-key", "password", "plugin"];
const STAFF: u8 = 1;
const GUEST: u8 = 2;
const ELSEWHERE: (&str, &str) = ("haptic.rs/allow-list", "192.0.2.0/24");

/// The policy of all routes, and the Secret that it names.
#[derive(Clone, Copy, Debug)]
struct Policy<'a> {
    secret: &'a str,
    users: &'a [u8],
    options: &'a [(&'a str, &'a str)],
}

struct Client {
    address: SocketAddr,
    connection: Connection,
}

struct Site {
    shop: Shop,
    haptic: Haptic,
}

on_haproxy!(changes_whole:
    #[ignore = "make test-proxy"]
    a_policy_changes_whole_on_3_4 = "3.4",
    #[ignore = "make test-proxy, long"]
    a_policy_changes_whole_on_3_2 = "3.2",
);

async fn changes_whole(haproxy: HaproxyBuild) -> Result<()> {
    let staff = Policy {
        secret: "keys",
        users: &[STAFF],
        options: &[],
    };
    let site = Site::open(Shop::open().await?, &haproxy, staff).await?;

    // Each policy denies a guest, who would pass with the keys of one and the address list of the other.
    let listed = Policy {
        users: &[GUEST],
        options: &[ELSEWHERE],
        ..staff
    };
    let reloading = Policy {
        options: &[ELSEWHERE, ("haptic.rs/timeout-server", "17s")],
        ..listed
    };
    for policy in [
        Policy {
            secret: "others",
            ..listed
        },
        staff,
        listed,
        staff,
        reloading,
        staff,
    ] {
        let mut kept = site.connect().await?;
        site.change(policy, GUEST, false).await?;
        for (kind, client) in KINDS.iter().zip(&mut kept) {
            assert!(!passes(client, kind, GUEST).await?, "{kind} with {policy:?}");
        }
    }

    // An old worker gets a rotation too.
    let mut revoked = site.connect().await?;
    let mut added = site.connect().await?;
    let before = site.haptic.processes()?.reloads;
    let options = &[("haptic.rs/timeout-server", "18s")];
    site.change(Policy { options, ..staff }, GUEST, false).await?;
    assert!(site.haptic.processes()?.reloads > before);
    site.deploy(Policy {
        users: &[GUEST],
        options,
        ..staff
    })
    .await?;
    for ((kind, revoked), added) in KINDS.iter().zip(&mut revoked).zip(&mut added) {
        assert!(
            !passes(revoked, kind, STAFF).await? && passes(added, kind, GUEST).await?,
            "{kind}"
        );
    }
    Ok(())
}

on_haproxy!(waiting:
    #[ignore = "make test-proxy"]
    a_waiting_request_gets_no_later_credentials_on_3_4 = "3.4",
    #[ignore = "make test-proxy, long"]
    a_waiting_request_gets_no_later_credentials_on_3_2 = "3.2",
);

async fn waiting(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let staff = Policy {
        secret: "keys",
        users: &[STAFF],
        options: &[],
    };
    RequestPlugin::new("reader")?
        .request(&json!({ "bodyBytes": 100 }))
        .install(&shop)?;
    shop.configure(&json!({ "default_annotations": { "haptic.rs/plugins": "reader" } }))?;
    let site = Site::open(shop, &haproxy, staff).await?;
    // The outer plugin waits for the body, after HAProxy has found the route and before the route's own access control.
    let mut streams = Vec::new();
    for kind in ["jwt", "api-key", "password"] {
        let mut stream = TcpStream::connect(site.shop.http()).await?;
        let credential = credential(kind, GUEST);
        let head = format!("POST / HTTP/1.1\r\nHost: {kind}.test\r\n{credential}\r\nContent-Length: 1\r\n\r\n");
        stream.write_all(head.as_bytes()).await?;
        streams.push((kind, stream));
    }
    site.deploy(Policy {
        users: &[GUEST],
        options: &[ELSEWHERE],
        ..staff
    })
    .await?;
    for (kind, mut stream) in streams {
        let mut start = [0; 12];
        stream.write_all(b"x").await?;
        stream.read_exact(&mut start).await?;
        assert!(
            [b"HTTP/1.1 401", b"HTTP/1.1 403"].contains(&&start),
            "{kind}: {}",
            start.escape_ascii()
        );
    }
    Ok(())
}

on_haproxy!(rotation:
    #[ignore = "make test-proxy"]
    a_rotation_fails_no_request_on_3_4 = "3.4",
    #[ignore = "make test-proxy, long"]
    a_rotation_fails_no_request_on_3_2 = "3.2",
);

async fn rotation(haproxy: HaproxyBuild) -> Result<()> {
    let policy = Policy {
        secret: "keys",
        users: &[STAFF],
        options: &[],
    };
    let site = Site::open(Shop::open().await?, &haproxy, policy).await?;
    let plan = site.haptic.deployed_plan();
    let limits = [
        ("haptic.rs/rate-limit", "1/1h"),
        ("haptic.rs/shared-rate-limit", "1/1h"),
    ];
    let limited = |name, limit| {
        ingress(
            name,
            &format!("{name}.test"),
            "/",
            &[&jwt("keys")[..], &[limit]].concat(),
            "web",
        )
    };
    site.shop
        .apply("limited", &[limited("own", limits[0]), limited("shared", limits[1])])?;
    site.haptic.wait_until_deployed(plan.as_deref()).await;
    let limited = ["own.test", "shared.test"].map(|host| site.shop.curl(host, "/").header(&credential("jwt", STAFF)));
    for request in &limited {
        request.until(429).await;
    }

    let before = site.haptic.processes()?;
    for other in 2..6 {
        site.change(
            Policy {
                users: &[STAFF, other],
                ..policy
            },
            STAFF,
            true,
        )
        .await?;
        for (kind, client) in KINDS.iter().zip(&mut site.connect().await?) {
            assert!(
                passes(client, kind, other).await? && !passes(client, kind, other + 1).await?,
                "{kind}"
            );
        }
    }
    for request in limited {
        assert_eq!(request.send().await?.status, 429);
    }
    assert_eq!(site.haptic.processes()?, before);
    Ok(())
}

on_haproxy!(first_and_last:
    #[ignore = "make test-proxy"]
    the_first_and_the_last_check_need_no_reload_on_3_4 = "3.4",
    #[ignore = "make test-proxy, long"]
    the_first_and_the_last_check_need_no_reload_on_3_2 = "3.2",
);

async fn first_and_last(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    shop.apply(
        "limited",
        &[ingress(
            "limited",
            "limited.test",
            "/",
            &[("haptic.rs/rate-limit", "2/1h")],
            "web",
        )],
    )?;
    let annotate = |options: &[_]| shop.apply("tenant", &[ingress("tenant", "tenant.test", "/", options, "web")]);
    annotate(&[])?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    shop.curl("limited.test", "/").until(429).await;
    let before = haptic.processes()?;
    assert_eq!(find_request_host(haptic.pid()), None);

    for (options, status) in [(&[("haptic.rs/shared-rate-limit", "1/1h")][..], 429), (&[][..], 200)] {
        annotate(options)?;
        shop.curl("tenant.test", "/").until(status).await;
        assert_eq!(shop.curl("limited.test", "/").send().await?.status, 429);
        assert_eq!(haptic.processes()?, before);
    }
    Ok(())
}

on_haproxy!(crash:
    #[ignore = "make test-proxy"]
    a_crash_reopens_no_route_on_3_4 = "3.4",
    #[ignore = "make test-proxy, long"]
    a_crash_reopens_no_route_on_3_2 = "3.2",
);

async fn crash(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let hosts = ["worker.test", "all.test"];
    let annotate = |host: &str, options: &[_]| shop.apply(host, &[ingress(host, host, "/", options, "web")]);
    hosts.iter().try_for_each(|host| annotate(host, &[]))?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    for host in hosts {
        shop.curl(host, "/").until(200).await;
        annotate(host, &[ELSEWHERE])?;
        let status = async || Some(get(shop.http(), host, "/").await.ok()?.status);
        eventually("the address list", async || {
            status().await.filter(|status| *status == 403)
        })
        .await;
        let before = haptic.processes()?;
        if host == "all.test" {
            haptic.kill().await;
            signal(before.master, Signal::KILL)?;
            signal(before.worker, Signal::KILL)?;
            haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
        } else {
            signal(before.worker, Signal::KILL)?;
        }
        eventually("the worker to exit", async || (!is_alive(before.worker)).then_some(())).await;
        // The window would be too short for a poll with pauses.
        let first = async {
            loop {
                if let Some(status) = status().await {
                    return status;
                }
            }
        };
        assert_eq!(
            tokio::time::timeout(Duration::from_mins(1), first).await?,
            403,
            "{host}"
        );
    }
    Ok(())
}

fn jwt(secret: &str) -> [(&str, &str); 4] {
    [
        ("haptic.rs/jwt-issuer", ISSUER),
        ("haptic.rs/jwt-audiences", "shop"),
        ("haptic.rs/jwt-algorithms", "EdDSA"),
        ("haptic.rs/jwt-jwks-secret", secret),
    ]
}

/// Returns the header with which a user logs in.
fn credential(kind: &str, user: u8) -> String {
    match kind {
        "jwt" => format!("Authorization: Bearer {}", token(user, &json!({}))),
        "password" => format!(
            "Authorization: Basic {}",
            STANDARD.encode(format!("user-{user}:key-{user}"))
        ),
        _ => format!("X-API-Key: key-{user}"),
    }
}

/// The plugin decides nothing, but reports its Secret. A user passes it if the Secret lists them.
async fn passes(client: &mut Client, kind: &str, user: u8) -> Result<bool> {
    let Client { address, connection } = client;
    let request = format!(
        "GET / HTTP/1.1\r\nHost: {kind}.test\r\n{}\r\n\r\n",
        credential(kind, user)
    );
    let response = connection.request(&request).await?;
    ensure!(matches!(response.status, 200 | 401 | 403), "{kind}: {response:?}");
    if response.wants_close() {
        *connection = Connection::open(*address).await?;
    }
    Ok(response.status == 200
        && response
            .header("x-secret")
            .is_none_or(|users| users.contains(&user.to_string())))
}

// === impl Policy ===

impl Policy<'_> {
    /// Writes the routes and their Secrets into one file, so that they change in one render.
    fn write(self, shop: &Shop) -> Result<()> {
        let Self { secret, users, options } = self;
        let api_keys = format!("{secret}-api");
        let names = users.iter().map(u8::to_string).collect::<Vec<_>>();
        let passwords: Vec<_> = users.iter().map(|user| format!("user-{user}::key-{user}")).collect();
        let data = json!({ "jwks.json": key_set(users), "auth": passwords.join("\n") });
        let keys = users
            .iter()
            .map(|user| (format!("user-{user}"), format!("key-{user}")))
            .collect();
        let secrets = [
            (secret, data),
            (&*api_keys, keys),
            ("granted", json!({ "users": names.join(",") })),
        ];
        let secrets = secrets.map(|(name, data)| {
            let metadata = json!({ "name": name, "namespace": "shop", "uid": name });
            json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data }).to_string()
        });
        let plugins = json!([{ "name": "gate", "settings": { "secret": "granted/users" } }]).to_string();
        let own: [&[_]; 4] = [
            &jwt(secret),
            &[("haptic.rs/api-key-secret", &*api_keys)],
            &[("haptic.rs/basic-auth-secret", secret)],
            &[("haptic.rs/plugins", &*plugins)],
        ];
        let route =
            |(kind, own): (&str, &[_])| ingress(kind, &format!("{kind}.test"), "/", &[own, options].concat(), "web");
        shop.apply(
            "protected",
            &secrets
                .into_iter()
                .chain(KINDS.into_iter().zip(own).map(route))
                .collect::<Vec<_>>(),
        )
    }
}

// === impl Site ===

impl Site {
    async fn open(shop: Shop, haproxy: &HaproxyBuild, policy: Policy<'_>) -> Result<Self> {
        RequestPlugin::new("gate")?
            .request(&json!({ "grants": { "secrets": ["granted"] } }))
            .install(&shop)?;
        policy.write(&shop)?;
        let haptic = Haptic::serve(&shop, haproxy).await?;
        haptic.wait_until_deployed(None).await;
        for kind in KINDS {
            shop.curl(&format!("{kind}.test"), "/")
                .header(&credential(kind, STAFF))
                .until(200)
                .await;
        }
        Ok(Self { shop, haptic })
    }

    /// Opens a connection for each kind. After a reload, the old worker serves one more request on it.
    async fn connect(&self) -> Result<Vec<Client>> {
        let open = async |_: &str| {
            let mut connection = Connection::open(self.shop.http()).await?;
            connection
                .request("GET / HTTP/1.1\r\nHost: shop.localhost\r\n\r\n")
                .await?;
            anyhow::Ok(Client {
                address: self.shop.http(),
                connection,
            })
        };
        try_join_all(KINDS.map(open)).await
    }

    async fn deploy(&self, policy: Policy<'_>) -> Result<()> {
        let plan = self
            .haptic
            .deployed_plan()
            .context("an earlier change is not deployed")?;
        policy.write(&self.shop)?;
        self.haptic.wait_until_deployed(Some(&plan)).await;
        Ok(())
    }

    /// Deploys a policy, while all requests of `user` must have the expected result.
    async fn change(&self, policy: Policy<'_>, user: u8, expected: bool) -> Result<()> {
        let is_done = AtomicBool::new(false);
        let probe = async |(kind, mut client): (&str, Client)| {
            while !is_done.load(Ordering::Relaxed) {
                ensure!(
                    passes(&mut client, kind, user).await? == expected,
                    "{kind} on the way to {policy:?}"
                );
            }
            anyhow::Ok(())
        };
        let probes = try_join_all(KINDS.into_iter().zip(self.connect().await?).map(probe));
        let change = async {
            self.deploy(policy)
                .await
                .map(|()| is_done.store(true, Ordering::Relaxed))
        };
        tokio::try_join!(probes, change).map(drop)
    }
}
