//! Reads Secrets and ConfigMaps, and declares their certificates. No message quotes their content.

use std::collections::{BTreeMap, HashMap};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_model::translation::KeyPair;
use serde::{Deserialize, Serialize};

use crate::translation::{Parsed, PartLabel, Resource, Result, Stop, Translation};

const CERTIFICATE_KEY: &str = "tls.crt";
const PRIVATE_KEY: &str = "tls.key";

/// A Secret or a ConfigMap, by its resource, namespace and name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DataSource(pub(crate) Resource, pub(crate) String, pub(crate) String);

/// The content of a Secret or a ConfigMap. It has no `Debug`, because of its keys.
pub(crate) struct DataObject {
    source: DataSource,
    fields: Fields,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Fields {
    metadata: Identity,
    data: BTreeMap<String, String>,
    string_data: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
struct Identity {
    uid: Option<String>,
}

/// The CA certificates in a Secret or ConfigMap.
pub(crate) struct Authority {
    pub(crate) has_certificates: bool,
    /// Why `ca.crt` is not usable.
    pub(crate) error: Option<String>,
    pub(crate) revocations: Revocations,
}

/// The state of the key `ca.crl`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Revocations {
    Absent,
    Valid,
    Invalid,
}

/// What replaces a key pair that has become invalid.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum OnInvalidPair {
    Fail,
    KeepLast,
}

/// A certificate that the unit has declared.
#[derive(Clone)]
pub(crate) struct Certificate {
    pub(crate) path: String,
    pub(crate) names: Vec<String>,
}

/// The results of [`declare_certificate`] by its arguments, because a finding must appear only once.
pub(crate) type DeclaredCertificates = HashMap<[String; 3], Option<Certificate>>;

/// The argument with which a template reads PEM text.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TextRequest {
    sources: Vec<DataSource>,
    key: String,
}

/// Declares the certificate of a Secret. It is `None` without the Secret, and after a warning about `field`.
pub(crate) fn declare_certificate(
    translation: &mut Translation,
    field: &str,
    namespace: &str,
    name: &str,
) -> Result<Option<Certificate>> {
    let arguments = [field, namespace, name].map(str::to_owned);
    if let Some(known) = translation.certificates.get(&arguments) {
        return Ok(known.clone());
    }
    let Some(secret) = DataObject::secret(translation, namespace, name)? else {
        return Ok(None);
    };

    let declared = translation.try_part(PartLabel::new(field).optional(), |translation| {
        let pair = [CERTIFICATE_KEY, PRIVATE_KEY].map(|key| secret.valid_text(key).unwrap_or_default());
        let path = secret.declare_pair(translation, &secret.file_name(), &pair, OnInvalidPair::KeepLast)?;
        let names = translation.host.certificate_names(&path)?;
        Ok(Certificate { path, names })
    })?;
    translation.certificates.insert(arguments, declared.clone());
    Ok(declared)
}

/// Returns the PEM text under a key of all sources.
pub(crate) fn join_pem(translation: &mut Translation, sources: &[DataSource], key: &str) -> Result<String> {
    let mut joined = String::new();
    for source in sources {
        joined.push_str(source.text(translation, key)?.trim());
        joined.push('\n');
    }
    Ok(joined)
}

// === impl TextRequest ===

impl TextRequest {
    /// Returns the texts as they are stored.
    pub(crate) fn read(translation: &mut Translation, request: Self) -> Result<String> {
        let texts = request
            .sources
            .iter()
            .map(|source| source.text(translation, &request.key));
        texts.collect()
    }

    pub(crate) fn join(translation: &mut Translation, request: Self) -> Result<String> {
        join_pem(translation, &request.sources, &request.key)
    }
}

// === impl DataSource ===

impl DataSource {
    /// Returns `KIND NAMESPACE/NAME`.
    pub(crate) fn label(&self) -> String {
        format!("{} {}/{}", self.0.kind(), self.1, self.2)
    }

    pub(crate) fn read(&self, translation: &mut Translation) -> Result<Option<DataObject>> {
        let Self(resource, namespace, name) = self;
        let Some(Parsed(fields)) = translation.object(*resource, &[namespace, name])? else {
            return Ok(None);
        };

        // The parser's message would quote the value.
        let fields = fields.map_err(|_| format!("{} has a value that is not a string", self.label()))?;
        Ok(Some(DataObject {
            source: self.clone(),
            fields,
        }))
    }

    /// Returns an empty text without the object or the key.
    fn text(&self, translation: &mut Translation, key: &str) -> Result<String> {
        self.read(translation)?
            .map_or(Ok(String::new()), |object| object.text(key))
    }
}

// === impl DataObject ===

impl DataObject {
    pub(crate) fn secret(translation: &mut Translation, namespace: &str, name: &str) -> Result<Option<Self>> {
        DataSource(Resource::Secrets, namespace.to_owned(), name.to_owned()).read(translation)
    }

    pub(crate) fn uid(&self) -> Option<&str> {
        self.fields.metadata.uid.as_deref().filter(|uid| !uid.is_empty())
    }

    /// Returns the values as they are stored, by key.
    pub(crate) fn stored_values(&self) -> BTreeMap<&str, &str> {
        let entries = self.fields.data.iter().chain(&self.fields.string_data);
        entries.map(|(key, value)| (key.as_str(), value.as_str())).collect()
    }

    /// Returns whether `tls.crt` has any content. An issuer may create the Secret empty.
    pub(crate) fn has_certificate(&self) -> bool {
        self.valid_text(CERTIFICATE_KEY).is_none_or(|text| !text.is_empty())
    }

    /// Returns the text under a key, which is empty without the key. Data that is not text is an error.
    pub(crate) fn text(&self, key: &str) -> Result<String> {
        self.valid_text(key).ok_or_else(|| {
            let message = format!("{key} of {} is not base64, or not UTF-8 text", self.source.label());
            Stop::invalid(
                message,
                "store it as text in stringData, or encode that text once for data",
            )
        })
    }

    /// Returns `None` for data that is not text.
    pub(crate) fn valid_text(&self, key: &str) -> Option<String> {
        let stored = self.fields.data.get(key).map_or("", String::as_str);
        if self.source.0 == Resource::ConfigMaps {
            return Some(stored.to_owned());
        }
        if let Some(text) = self.fields.string_data.get(key).filter(|text| !text.is_empty()) {
            return Some(text.clone());
        }

        let encoded: String = stored.split_ascii_whitespace().collect();
        String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()
    }

    pub(crate) fn authority(&self, translation: &mut Translation) -> Result<Authority> {
        let certificates = self.valid_text("ca.crt").unwrap_or_default();
        let revocations = match self.valid_text("ca.crl") {
            Some(list) if list.is_empty() => Revocations::Absent,
            Some(list) if list.contains("-----END X509 CRL-----") => Revocations::Valid,
            _ => Revocations::Invalid,
        };
        Ok(Authority {
            has_certificates: !certificates.is_empty(),
            error: translation.host.ca_error(&certificates)?,
            revocations,
        })
    }

    /// Returns why the key pair is not usable.
    pub(crate) fn key_pair_error(&self, translation: &mut Translation) -> Result<Option<String>> {
        let texts = [CERTIFICATE_KEY, PRIVATE_KEY].map(|key| self.valid_text(key).unwrap_or_default());
        Ok(translation
            .host
            .certificate_error(&self.key_pair(&texts, OnInvalidPair::Fail))?)
    }

    /// Returns the usual name of the file for the key pair.
    pub(crate) fn file_name(&self) -> String {
        format!("{}_{}.pem", self.source.1, self.source.2)
    }

    /// Declares the key pair, and returns its path.
    pub(crate) fn declare_key_pair(
        &self,
        translation: &mut Translation,
        file: &str,
        on_invalid: OnInvalidPair,
    ) -> Result<String> {
        let texts = [self.text(CERTIFICATE_KEY)?, self.text(PRIVATE_KEY)?];
        self.declare_pair(translation, file, &texts, on_invalid)
    }

    fn declare_pair(
        &self,
        translation: &mut Translation,
        file: &str,
        texts: &[String; 2],
        on_invalid: OnInvalidPair,
    ) -> Result<String> {
        Ok(translation.host.certificate(file, &self.key_pair(texts, on_invalid))?)
    }

    fn key_pair<'a>(&'a self, [certificate, key]: &'a [String; 2], on_invalid: OnInvalidPair) -> KeyPair<'a> {
        KeyPair {
            certificate,
            key,
            keeps_last: on_invalid == OnInvalidPair::KeepLast,
            uid: self.fields.metadata.uid.as_deref(),
        }
    }
}
