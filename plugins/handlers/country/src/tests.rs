#![allow(clippy::unwrap_used, reason = "tests")]

use std::{
    env, fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use haptic_plugin_sdk::{Request, testing};
use maxminddb::{PathElement::Key, Reader};
use maxminddb_writer::{Database, metadata::IpVersion, paths::IpAddrWithMask};
use serde_json::{Value, json};

use crate::{Country, database::FILE};

/// `padding` is the number of unused bytes before the records.
fn database(padding: usize, networks: impl IntoIterator<Item = (Ipv6Addr, u8, String)>) -> Database {
    let mut database = Database::default();
    (database.metadata.ip_version, database.metadata.binary_format_major_version) = (IpVersion::V6, 2);
    "Invented-Country".clone_into(&mut database.metadata.database_type);
    for _ in 0..padding.div_ceil(1 << 20) {
        database.insert_value("a".repeat(1 << 20)).unwrap();
    }
    for (address, length, code) in networks {
        let record = database.insert_value(json!({ "country": { "iso_code": code } })).unwrap();
        database.insert_node(IpAddrWithMask::new(address.into(), length), record);
    }
    database
}

/// The cases, the recipe and the tests through HAProxy use this file. `HAPTIC_BLESS=1` writes it.
#[test]
fn the_example_database_is_current() {
    let networks = [
        ("::127.0.0.2", 128, "DE"),
        ("::127.0.0.3", 128, "US"),
        ("::192.0.2.0", 120, "DE"),
        ("::198.51.100.0", 120, "US"),
        ("2001:db8::", 32, "JP"),
    ];
    let database =
        database(0, networks.map(|(address, length, code)| (address.parse().unwrap(), length, code.to_owned())));
    let (path, content) = (format!("data/{FILE}"), database.write_to(Vec::new()).unwrap());
    if env::var_os("HAPTIC_BLESS").is_some() {
        fs::write(&path, &content).unwrap();
    }
    assert_eq!(fs::read(path).unwrap(), content);
}

#[test]
fn finds_what_the_reference_reader_finds() {
    let mut random = fastrand::Rng::with_seed(1);
    for (padding, record_size) in [(0, 24), (17 << 20, 28)] {
        let addresses: Vec<IpAddr> = (0..400)
            .map(|_| {
                if random.bool() {
                    Ipv4Addr::from(random.u32(..)).into()
                } else {
                    Ipv6Addr::from(random.u128(1 << 125..)).into()
                }
            })
            .collect();
        let database = database(
            padding,
            addresses[..200].iter().map(|address| {
                let code = String::from_iter([random.uppercase(), random.uppercase()]);
                match address {
                    IpAddr::V4(address) => (address.to_ipv6_compatible(), random.u8(112..=128), code),
                    IpAddr::V6(address) => (*address, random.u8(24..=128), code),
                }
            }),
        );
        let content = database.write_to(Vec::new()).unwrap();
        let reference = Reader::from_source(content.clone()).unwrap();
        assert_eq!(reference.metadata().record_size, record_size);
        let mut handler = testing::Handler::<Country>::new(Value::Null, Value::Null).unwrap().with_data(FILE, content);
        let mut found = 0;
        for client in addresses {
            let code: Option<&str> =
                reference.lookup(client).unwrap().decode_path(&[Key("country"), Key("iso_code")]).unwrap();
            found += usize::from(code.is_some());
            handler.handle(&Request { client, ..testing::request("GET", "http://a") }).unwrap();
            assert_eq!(handler.effects()[0], format!("log: country={}", code.unwrap_or("ZZ")), "{client}");
        }
        assert!(found >= 200, "{found}");
    }
}

#[test]
fn cases() {
    testing::check_request_cases::<Country>("cases");
}
