//! The certificates and CAs that the translator declares.

use std::sync::LazyLock;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_model::translation::{HostResult, KeyPair, TlsFiles};
use minijinja::{Value, value::Kwargs};

use super::{Host, charge};
use crate::tls;

const PEM_LINE_BYTES: usize = 48;

static SYSTEM_CAS: LazyLock<String> = LazyLock::new(|| {
    let mut pem = String::new();
    for certificate in &haptic_x509::system_cas().certificates {
        pem.push_str("-----BEGIN CERTIFICATE-----\n");
        for line in certificate.chunks(PEM_LINE_BYTES) {
            BASE64_STANDARD.encode_string(line, &mut pem);
            pem.push('\n');
        }
        pem.push_str("-----END CERTIFICATE-----\n");
    }
    pem
});

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

impl TlsFiles for Host<'_, '_, '_> {
    fn certificate(&mut self, name: &str, pair: &KeyPair) -> HostResult<String> {
        self.look_up(|_| {
            let keywords = Kwargs::from_iter([("keep_last", Value::from(pair.keeps_last)), ("uid", pair.uid.into())]);
            Ok(tls::certificate(name, pair.certificate, pair.key, keywords)?.to_string())
        })
    }

    fn certificate_error(&mut self, pair: &KeyPair) -> HostResult<Option<String>> {
        self.look_up(|_| {
            Ok(text(&tls::certificate_error(
                &pair.certificate.into(),
                &pair.key.into(),
            )))
        })
    }

    fn certificate_names(&mut self, path: &str) -> HostResult<Vec<String>> {
        self.look_up(|_| tls::certificate_names(path))
    }

    fn ca_file(&mut self, name: &str, pem: &str) -> HostResult<String> {
        self.look_up(|_| Ok(tls::ca_file(name, pem)?.to_string()))
    }

    fn system_cas(&mut self) -> HostResult<&'static str> {
        Ok(&SYSTEM_CAS)
    }

    fn ca_error(&mut self, pem: &str) -> HostResult<Option<String>> {
        self.look_up(|_| Ok(text(&tls::ca_error(&pem.into()))))
    }

    fn crt_list_entry(&mut self, list: &str, certificate: &str, names: &[String]) -> HostResult<()> {
        self.look_up(|state| {
            charge(state, names.iter().map(String::len).sum())?;
            let keywords = Kwargs::from_iter([("sni", Value::from(names.to_vec()))]);
            tls::crt_list_entry(state, list, certificate, keywords).map(drop)
        })
    }
}
