//! A TLS listener selects the ALPN protocol that libpq and gRPC insist on.

use std::net::SocketAddr;

use anyhow::Result;
use haptic_e2e::{Haptic, Shop, builds, service};
use haptic_test_support::tools;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
    process::Command,
};

use super::{Servers, client};

const PORT: u16 = 7001;
const GREETING: &str = "the database has read the user ann";

/// Returns a Gateway with one listener for each host on the same port, and their routes.
fn objects(listeners: &[(&str, &str, Option<&str>)]) -> Vec<Value> {
    let object = |kind: &str, name: &str, spec: Value| {
        let metadata = json!({ "name": name, "namespace": "shop" });
        json!({ "apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec })
    };

    let mut objects = Vec::new();
    let mut specs = Vec::new();
    for (name, service, alpn) in listeners {
        let host = format!("{name}.test");
        let mut tls = json!({ "mode": "Terminate", "certificateRefs": [{ "name": name }] });
        if let Some(alpn) = alpn {
            tls["options"] = json!({ "haptic.rs/alpn": alpn });
        }
        specs.push(json!({ "name": name, "protocol": "TLS", "port": PORT, "hostname": host, "tls": tls }));

        let rules = json!([{ "backendRefs": [{ "name": service, "port": 80 }] }]);
        let parents = json!([{ "name": "streams", "sectionName": name }]);
        let route = json!({ "parentRefs": parents, "hostnames": [host], "rules": rules });
        objects.push(object("TLSRoute", name, route));
    }
    let gateway = json!({ "gatewayClassName": "haptic", "listeners": specs });
    objects.push(object("Gateway", "streams", gateway));
    objects
}

/// Answers each start-up message for the user `ann` with an error, whose text psql prints.
async fn serve_database(listener: TcpListener) -> Result<()> {
    loop {
        let (mut stream, _) = listener.accept().await?;
        let Ok(length) = stream.read_u32().await else {
            continue;
        };
        let mut startup = vec![0; usize::try_from(length)? - 4];
        stream.read_exact(&mut startup).await?;
        assert!(String::from_utf8_lossy(&startup).contains("user\0ann\0"));

        let fields = format!("SFATAL\0C28000\0M{GREETING}\0\0");
        stream.write_u8(b'E').await?;
        stream.write_u32(u32::try_from(fields.len() + 4)?).await?;
        stream.write_all(fields.as_bytes()).await?;
    }
}

async fn psql_errors(address: SocketAddr, host: &str) -> Result<String> {
    let ip = address.ip();
    let target = format!("host={host} hostaddr={ip} port={PORT} user=ann sslmode=require sslnegotiation=direct");
    let mut command = Command::new(tools::directory("psql").join("bin/psql"));
    let output = command.args([&target, "--command", "select 1"]).output().await?;
    Ok(String::from_utf8(output.stderr)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn each_listener_of_a_port_selects_its_own_protocol() -> Result<()> {
    let shop = Shop::open().await?;
    let servers = Servers::start(&shop).await?;
    let database = SocketAddr::new(shop.address(71).parse()?, 5432);
    tokio::spawn(serve_database(TcpListener::bind(database).await?));

    shop.add_libraries(&["gateway"])?;
    shop.add_gateway(8090)?;
    let services = [service("database", database, None), service("rpc", servers.plain, None)];
    shop.apply("stream-services", &services)?;
    let listeners = [
        ("database", "database", Some("postgresql")),
        ("rpc", "rpc", Some("h2")),
        ("unset", "database", None),
    ];
    for (name, ..) in listeners {
        shop.issue(name, &format!("{name}.test"))?;
    }
    shop.apply("streams", &objects(&listeners))?;
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    let address = SocketAddr::new(shop.http().ip(), PORT);

    let errors = psql_errors(address, "database.test").await?;
    assert!(errors.contains(GREETING), "{errors}");
    client("grpc", address, "rpc.test", &["--tls"]).await?;

    let errors = psql_errors(address, "unset.test").await?;
    assert!(errors.contains("without ALPN"), "{errors}");
    Ok(())
}
