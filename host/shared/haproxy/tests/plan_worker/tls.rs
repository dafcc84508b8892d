//! Random but seeded sequences of crt-list and certificate changes, verified with real TLS handshakes.

use std::{collections::BTreeMap, sync::Arc};

use fastrand::Rng;
use haptic_model::{CrtListEntry, MinorVersion, Verdict};
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{CryptoProvider, aws_lc_rs},
    pki_types::{CertificateDer, ServerName, UnixTime},
};

use crate::{
    plan_build::{Build, LIST, entry},
    worker::{VERSIONS, Worker, frontend},
};

const FILTERS: [&str; 6] = ["a.test", "b.test", "c.test", "d.test", "*.w.test", "x.w.test"];
const PROBES: [&str; 7] = [
    "a.test",
    "b.test",
    "c.test",
    "d.test",
    "x.w.test",
    "y.w.test",
    "unknown.example",
];
const DEFAULT: &str = "ssl/default.pem";

/// The certificate and the application protocol of a handshake.
pub(crate) type Handshake = (haptic_model::Digest, Option<Vec<u8>>);

/// Issues a self-signed certificate and returns it with its key.
pub(crate) fn certificate(common_name: &str, names: &[&str]) -> String {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let names: Vec<_> = names.iter().map(|&name| name.to_owned()).collect();
    let mut parameters = rcgen::CertificateParams::new(names).unwrap();
    parameters
        .distinguished_name
        .push(rcgen::DnType::CommonName, common_name);
    format!("{}{}", parameters.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

/// Performs a TLS handshake for `name`. Returns `None` if the worker rejects the name.
pub(crate) fn handshake(worker: &Worker, bind: &str, name: &str) -> Option<Handshake> {
    // The cheapest key exchange, because a test makes thousands of handshakes.
    let provider = CryptoProvider {
        kx_groups: vec![aws_lc_rs::kx_group::X25519],
        ..haptic_x509::crypto_provider()
    };
    let builder = ClientConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_safe_default_protocol_versions().unwrap().dangerous();
    let mut config = builder
        .with_custom_certificate_verifier(Arc::new(AcceptAll))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let mut session = ClientConnection::new(Arc::new(config), name.to_owned().try_into().unwrap()).unwrap();
    session.complete_io(&mut worker.connect(bind)).ok()?;
    Some((
        haptic_model::Digest::compute(&session.peer_certificates()?[0]),
        session.alpn_protocol().map(<[u8]>::to_vec),
    ))
}

fn view(worker: &Worker, binds: &[&str]) -> Vec<(String, Option<Handshake>)> {
    let probe = |bind| PROBES.map(|name| (format!("{name} on {bind}"), handshake(worker, bind, name)));
    binds.iter().copied().flat_map(probe).collect()
}

fn pick<'a>(random: &mut Rng, items: &[&'a str]) -> &'a str {
    items[random.usize(..items.len())]
}

/// Hosts and Secrets as the bundled libraries render them: each host has one Secret, and a Secret's hosts are split over
/// lines.
#[derive(Default)]
struct Tenants {
    secrets: BTreeMap<&'static str, String>,
    hosts: BTreeMap<&'static str, &'static str>,
}

impl Tenants {
    fn change(&mut self, random: &mut Rng) {
        let host = pick(random, &FILTERS);
        let secret = pick(random, &["ssl/a.pem", "ssl/m.pem", "ssl/z.pem"]);
        match random.u8(..10) {
            0..5 => {
                self.secrets
                    .entry(secret)
                    .or_insert_with(|| certificate("tenant", &FILTERS));
                self.hosts.insert(host, secret);
            }
            5..7 => drop(self.hosts.remove(host)),
            7..9 => drop(self.secrets.insert(secret, certificate("tenant", &FILTERS))),
            _ => {
                self.secrets.remove(secret);
                self.hosts.retain(|_, used| *used != secret);
            }
        }
    }

    fn render(&self, base: &Build) -> Build {
        let mut build = base.clone();
        for (secret, pem) in &self.secrets {
            build.file(secret, pem);
            let hosts: Vec<_> = self
                .hosts
                .iter()
                .filter(|(_, used)| *used == secret)
                .map(|(host, _)| *host)
                .collect();
            build.list.extend(hosts.chunks(2).map(|hosts| entry(secret, "", hosts)));
        }
        build
    }
}

fn check_host_changes_need_no_reload(version: MinorVersion) {
    let binds = ["strict", "fallback"];
    let mut base = frontend(&format!(
        "  bind unix@strict.sock crt-list {LIST} ssl strict-sni\n  bind unix@fallback.sock crt {DEFAULT} crt-list {LIST} ssl\n"
    ));
    base.file(DEFAULT, &certificate("default.example", &[]));
    let mut random = Rng::with_seed(6);
    let mut tenants = Tenants::default();
    let mut worker = Worker::load(version, &base);
    for step in 0..32 {
        for _ in 0..random.u8(1..4) {
            tenants.change(&mut random);
        }
        match step {
            15 => tenants = Tenants::default(),
            // Entries loaded from the file have different line numbers than those added at run time.
            24 => worker = Worker::load(version, &tenants.render(&base)),
            27 => base.file(DEFAULT, &certificate("default.example", &[])),
            _ => {}
        }
        let next = tenants.render(&base);
        let before = view(&worker, &["strict"]);
        let decided = worker.diff(&next);
        let expected = view(&Worker::load(version, &next), &binds);
        assert_ne!(decided.verdict, Verdict::Reload, "step {step}: {:?}", decided.reasons);
        worker.write(&next);
        // On every other step, check after each operation that remaining hosts still have a certificate.
        for ops in decided.ops.chunks(if step % 2 == 0 { 1 } else { usize::MAX }) {
            worker.execute(ops).unwrap();
            for ((now, before), after) in view(&worker, &["strict"]).iter().zip(&before).zip(&expected) {
                assert!(
                    now.1.is_some() || before.1.is_none() || after.1.is_none(),
                    "step {step}: {now:?} at {ops:?}"
                );
            }
        }
        assert_eq!(view(&worker, &binds), expected, "step {step}: {:?}", decided.ops);
    }
}

fn random_certificate(random: &mut Rng) -> String {
    certificate(pick(random, &FILTERS), &[pick(random, &FILTERS)])
}

fn random_entry(random: &mut Rng) -> CrtListEntry {
    let file = pick(random, &["ssl/a.pem", "ssl/m.pem", "ssl/z.pem"]);
    let mut names: Vec<_> = (0..random.u8(..3)).map(|_| pick(random, &FILTERS)).collect();
    names.extend(random.choice([None, None, None, Some("*"), Some("A.test")]).flatten());
    if names.contains(&"*.w.test") && random.bool() {
        names.push("!y.w.test");
    }
    entry(file, pick(random, &["", "", "alpn http/1.1"]), &names)
}

fn overlapping_names_resolve_as_in_a_fresh_worker(version: MinorVersion) {
    let mut random = Rng::with_seed(u64::from(version.minor));
    for keywords in ["", "strict-sni", "crt ssl/default.pem"] {
        let mut build = frontend(&format!("  bind unix@tls.sock ssl {keywords} crt-list {LIST}\n"));
        let files = [DEFAULT, "ssl/a.pem", "ssl/m.pem", "ssl/z.pem"];
        for file in files {
            build.file(file, &random_certificate(&mut random));
        }
        build.list.push(random_entry(&mut random));
        let mut worker = Worker::load(version, &build);
        let mut verdicts = Vec::new();
        for step in 0..24 {
            let length = build.list.len();
            match random.u8(..10) {
                0..4 if length < 5 => build.list.insert(random.usize(..=length), random_entry(&mut random)),
                0..6 if length > 1 => drop(build.list.remove(random.usize(..length))),
                6 => build.list[random.usize(..length)] = random_entry(&mut random),
                _ => build.file(pick(&mut random, &files), &random_certificate(&mut random)),
            }
            let decided = worker.apply(&build);
            if decided.verdict != Verdict::Reload {
                let expected = view(&Worker::load(version, &build), &["tls"]);
                assert_eq!(
                    view(&worker, &["tls"]),
                    expected,
                    "`{keywords}`, step {step}: {decided:?} {:?}",
                    build.list
                );
            }
            verdicts.push(decided.verdict);
        }
        assert!(
            verdicts.contains(&Verdict::Runtime) && verdicts.contains(&Verdict::Reload),
            "{verdicts:?}"
        );
    }
}

#[test]
#[ignore = "make test-proxy"]
fn tls_hosts_and_secrets_are_added_and_removed_without_a_reload() {
    VERSIONS.into_iter().for_each(check_host_changes_need_no_reload);
}

#[test]
#[ignore = "make test-proxy"]
fn overlapping_names_and_the_implicit_default_resolve_as_in_a_fresh_worker() {
    VERSIONS
        .into_iter()
        .for_each(overlapping_names_resolve_as_in_a_fresh_worker);
}

#[test]
#[ignore = "make test-proxy"]
fn a_renewed_default_certificate_keeps_the_names_that_a_later_entry_shares() {
    for version in VERSIONS {
        let mut build = frontend(&format!("  bind unix@tls.sock crt {DEFAULT} crt-list {LIST} ssl\n"));
        build.file(DEFAULT, &certificate("default.example", &["a.test"]));
        build.file("ssl/a.pem", &certificate("tenant", &[]));
        build.list.push(entry("ssl/a.pem", "", &["a.test"]));
        let mut worker = Worker::load(version, &build);
        build.file(DEFAULT, &certificate("default.example", &["a.test"]));
        worker.apply(&build);
        assert_eq!(
            view(&worker, &["tls"]),
            view(&Worker::load(version, &build), &["tls"]),
            "{version}"
        );

        // One Secret that is both the default and a host's certificate needs no reload.
        let shared = certificate("default.example", &["a.test"]);
        build.file(DEFAULT, &shared);
        build.file("ssl/a.pem", &shared);
        assert_eq!(worker.apply(&build).verdict, Verdict::Runtime);
        assert_eq!(
            view(&worker, &["tls"]),
            view(&Worker::load(version, &build), &["tls"]),
            "{version}"
        );
    }
}

/// Accepts any certificate: the tests compare certificates and trust none.
#[derive(Debug)]
struct AcceptAll;

impl ServerCertVerifier for AcceptAll {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ECDSA_NISTP256_SHA256]
    }
}
