#![allow(clippy::unwrap_used, reason = "tests")]

use std::{
    env, fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use haptic_plugin_sdk::{Request, testing};
use maxminddb::{PathElement::Key, Reader};
use maxminddb_writer::{Database, metadata::IpVersion, paths::IpAddrWithMask};
use serde_json::{Value, json};

use crate::{Country, value::FILE};

/// `padding` is the number of unused bytes before the records.
fn database(padding: usize, networks: impl IntoIterator<Item = (Ipv6Addr, u8, String)>) -> Database {
    let mut database = Database::default();
    database.metadata.ip_version = IpVersion::V6;
    database.metadata.binary_format_major_version = 2;
    "Invented-Country".clone_into(&mut database.metadata.database_type);
    for _ in 0..padding.div_ceil(1 << 20) {
        database.insert_value("a".repeat(1 << 20)).unwrap();
    }
    for (address, length, code) in networks {
        let record = database
            .insert_value(json!({ "country": { "iso_code": code } }))
            .unwrap();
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
    let database = database(
        0,
        networks.map(|(address, length, code)| (address.parse().unwrap(), length, code.to_owned())),
    );
    let path = format!("data/{FILE}");
    let content = database.write_to(Vec::new()).unwrap();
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
                let code = ["DE", "FR", "JP", "US", "XK"][random.usize(..5)].to_owned();
                match address {
                    IpAddr::V4(address) => (address.to_ipv6_compatible(), random.u8(112..=128), code),
                    IpAddr::V6(address) => (*address, random.u8(24..=128), code),
                }
            }),
        );
        let content = database.write_to(Vec::new()).unwrap();
        let reference = Reader::from_source(content.clone()).unwrap();
        assert_eq!(reference.metadata().record_size, record_size);
        let mut handler = testing::Handler::<Country>::new(Value::Null, Value::Null)
            .unwrap()
            .with_data(FILE, content);
        let mut found = 0;
        for client in addresses {
            let code: Option<&str> = reference
                .lookup(client)
                .unwrap()
                .decode_path(&[Key("country"), Key("iso_code")])
                .unwrap();
            found += usize::from(code.is_some());
            handler
                .handle(&Request {
                    client,
                    ..testing::request("GET", "http://a")
                })
                .unwrap();
            assert_eq!(
                handler.effects()[0],
                format!("log: country={}", code.unwrap_or("ZZ")),
                "{client}"
            );
        }
        assert!(found >= 200, "{found}");
    }
}

/// Returns a database with one record for all addresses.
fn with_record(record: Value) -> Vec<u8> {
    let mut database = database(0, []);
    let record = database.insert_value(record).unwrap();
    database.insert_node(IpAddrWithMask::new(Ipv6Addr::UNSPECIFIED.into(), 1), record);
    database.write_to(Vec::new()).unwrap()
}

/// Returns the log field for one request, or the error.
fn look_up(content: Vec<u8>) -> String {
    let mut handler = testing::Handler::<Country>::new(Value::Null, Value::Null)
        .unwrap()
        .with_data(FILE, content);
    let result = handler.handle(&testing::request("GET", "http://a"));
    result.map_or_else(|error| error.to_string(), |_| handler.effects().remove(0))
}

#[test]
fn reads_the_records_of_each_provider() {
    let city = json!({
        "geoname_id": 70_000, "is_capital": true, "location": [52.5, 13.4, { "country": "FR" }],
        "names": { "de": "a".repeat(29), "en": "a".repeat(285), "fr": "a".repeat(65_821) },
    });
    for record in [
        json!({ "country": "DE", "country_name": "Germany" }),
        json!({ "country": "Germany", "country_code": "de" }),
        json!({ "city": city, "country": { "iso_code": "DE" }, "registered_country": { "iso_code": "FR" } }),
        json!({ "country": { "iso_code": "EU" }, "registered_country": { "iso_code": "DE" } }),
    ] {
        assert_eq!(look_up(with_record(record)), "log: country=DE");
    }
}

/// The writer of the other tests never uses pointers, but the providers do for nearly every key and map.
#[test]
fn follows_pointers_of_each_size() {
    let pointers: [(usize, &[u8]); 4] = [
        (0x102, b"\x21\x02"),
        (0x1_0203 + 2048, b"\x29\x02\x03"),
        (0x100_0304 + 526_336, b"\x31\x00\x03\x04"),
        (0x1_0203, b"\x38\x00\x01\x02\x03"),
    ];
    let template = with_record(json!("placeholder"));
    let start = template
        .windows(12)
        .position(|bytes| bytes == b"\x4bplaceholder")
        .unwrap();
    for (target, pointer) in pointers {
        // `{"a": POINTER, POINTER: "DE"}`, where the pointer refers to the text `country`.
        let mut records = [b"\xe2\x41a", pointer, pointer, b"\x42DE"].concat();
        records.resize(target, 0);
        let content = [&template[..start], &records, b"\x47country", &template[start + 12..]].concat();
        let reference = Reader::from_source(content.clone()).unwrap();
        let found = reference
            .lookup([192, 0, 2, 1].into())
            .unwrap()
            .decode_path(&[Key("country")])
            .unwrap();
        assert_eq!(found, Some("DE"));
        assert_eq!(look_up(content), "log: country=DE");
    }
}

#[test]
fn rejects_a_file_that_is_no_database_of_countries() {
    let valid = with_record(json!({ "country": "DE" }));
    for content in [
        Vec::new(),
        b"Invalid license key\n".to_vec(),
        valid[..30].to_vec(),
        valid[30..].to_vec(),
        with_record(json!({ "autonomous_system_number": 64_496 })),
        with_record(json!({ "country": "Germany" })),
    ] {
        let error = look_up(content);
        assert!(error.starts_with("unusable: the data file `country.mmdb`"), "{error}");
    }
}

#[test]
fn no_damaged_byte_causes_a_panic() {
    let valid = with_record(json!({ "city": { "names": ["a", 1] }, "country": { "iso_code": "DE" } }));
    for index in 0..valid.len() {
        for byte in [0, 0x20, 0x3f, 0x5f, 0xff] {
            let mut content = valid.clone();
            content[index] = byte;
            look_up(content);
        }
    }
}

#[test]
fn cases() {
    testing::check_request_cases::<Country>("cases");
}
