//! Template functions for certificates, CA files and crt-lists.

use std::{fmt::Display, sync::Arc};

use haptic_model::{Digest, File, FileKind, FilePath, FindingCode};
use minijinja::{Error, State, Value, value::Kwargs};

use crate::{
    certificates::{self, CertificateError},
    compile::FileSource,
    failure::{self, Cause},
    functions::{declare, path, words},
    records::CrtListClaim,
    session::{fails_render, safe, try_with, with},
    sink,
};

const KEY_PAIR_HINT: &str =
    "store a certificate and its matching private key, as PEM and without a passphrase, under tls.crt and tls.key";

/// The start of the comment that identifies the object from which a certificate was read.
const ORIGIN_PREFIX: &str = "# object ";
const MISSING_SOURCE_HINT: &str = "restore the Secret or other object that this template reads, with all its keys";

pub(crate) fn crt_list_file(name: &str) -> Result<Value, Error> {
    let path = path("ssl", name)?;
    with(|session| session.declare_crt_list(path.clone()))?;
    Ok(safe(path.as_str()))
}

pub(crate) fn crt_list_entry(state: &State, list: &str, certificate: &str, kwargs: Kwargs) -> Result<Value, Error> {
    let sni: Option<Value> = kwargs.get("sni")?;
    let options = kwargs.get::<Option<String>>("options")?.unwrap_or_default();
    kwargs.assert_all_used()?;
    sink::crt_list_options(&options).map_err(Cause::unsafe_value)?;
    let list = path("ssl", list)?;
    let certificate = FilePath::new(certificate).map_err(|error| Cause::unsafe_value(error.to_string()))?;
    let mut names = sni.map_or_else(|| Ok(Vec::new()), |sni| words(&sni))?;
    if names.iter().all(|name| name.starts_with('!')) {
        names.extend(own_names(&certificate)?);
    }
    for name in &mut names {
        sink::crt_list_word(name).map_err(Cause::unsafe_value)?;
        // HAProxy ignores case, so two spellings are one claim.
        name.make_ascii_lowercase();
    }
    names.sort();
    names.dedup();
    let (exclusions, sni): (Vec<Arc<str>>, _) = names
        .into_iter()
        .map(Arc::from)
        .partition(|name: &Arc<str>| name.starts_with('!'));
    if exclusions.len() > sink::MAX_CRT_LIST_EXCLUSIONS {
        let message = format!(
            "a crt-list entry may exclude at most {} names",
            sink::MAX_CRT_LIST_EXCLUSIONS
        );
        return Err(Cause::unsafe_value(message).into());
    }
    try_with(|session| {
        session.check_quarantine(|quarantined| quarantined.entry(&list, certificate.as_str(), &options))?;
        let file = session.records().files.iter().find(|file| file.path == certificate);
        let algorithm = file.and_then(|file| certificates::key_algorithm(&file.content));
        let writer = session.names.current(state);
        let claim = CrtListClaim {
            list,
            certificate,
            algorithm,
            options: options.into(),
            sni,
            exclusions,
            writer,
        };
        session.records().crt_list_entries.push(claim);
        Ok(())
    })?;
    Ok(safe(""))
}

pub(crate) fn certificate_names(path: &str) -> Result<Vec<String>, Error> {
    let names = read_declared("certificate_names", path, certificates::dns_names)?;
    Ok(names.iter().map(|name| name.to_ascii_lowercase()).collect())
}

/// Returns the digest that `ssl_f_der,sha2(256)` has for a certificate that this unit declared.
pub(crate) fn certificate_fingerprint(path: &str) -> Result<String, Error> {
    read_declared("certificate_fingerprint", path, certificates::fingerprint)
}

fn read_declared<T>(function: &str, path: &str, read: impl FnOnce(&[u8]) -> T) -> Result<T, Error> {
    try_with(|session| {
        let file = session
            .records()
            .files
            .iter()
            .find(|file| file.kind == FileKind::Cert && file.path.as_str() == path);
        let file = file.ok_or_else(|| Cause::usage(format!("`{function}` takes the result of `certificate`")))?;
        Ok(read(&file.content))
    })
}

/// Returns the DNS names in a certificate that this unit declared, so that they are claimed like explicit names. If
/// HAProxy read them itself, a tenant's certificate could take over any host by listing it.
fn own_names(certificate: &FilePath) -> Result<Vec<String>, Error> {
    try_with(|session| {
        let in_unit = session.in_unit();
        let file = session.records().files.iter().find(|file| file.path == *certificate);
        let Some(file) = file.filter(|_| in_unit) else {
            return Ok(Vec::new());
        };
        let names = certificates::dns_names(&file.content);
        if names.is_empty() {
            let message = format!("no host is given for {certificate}, and the certificate has no DNS name");
            return Err(
                Cause::data(FindingCode::InvalidValue, message).hint("list the hosts that the certificate is for")
            );
        }
        Ok(names)
    })
}

/// `certificate(name, certificate, key, keep_last=false, uid=none)`: with `keep_last`, an unusable pair is reported and the
/// last valid one of that name stays in use, if there is one from the object with the same `uid`.
pub(crate) fn certificate(name: &str, certificate: &str, key: &str, kwargs: Kwargs) -> Result<Value, Error> {
    let keep_last = kwargs.get::<Option<bool>>("keep_last")?.unwrap_or(false);
    let uid: Option<&str> = kwargs.get("uid")?;
    kwargs.assert_all_used()?;
    let path = path("ssl", name)?;
    // The line is part of the file, so that it is also stored for a restart.
    let origin = uid.map_or_default(|uid| format!("{ORIGIN_PREFIX}{}\n", Digest::compute(uid.as_bytes()).short()));
    let checked =
        check_pair(&path, certificate, key).map(|pem| File::new(path.clone(), FileKind::Cert, origin.clone() + &pem));
    let file = try_with(|session| {
        let usable = checked.and_then(|file| {
            session
                .check_quarantine(|quarantined| quarantined.file(&file.path, file.digest))
                .map(|()| file)
        });
        let cause = match usable {
            Err(cause) if keep_last => cause,
            other => return other,
        };
        // The choice among earlier versions depends on the quarantine.
        session.frame().depends_on_quarantine = true;
        let mut finding = cause.finding();
        let previous = session.memo.history.certificate(&path, &session.inputs.quarantined);
        let has_same_origin = |file: &&File| {
            file.content.starts_with(origin.as_bytes()) || !file.content.starts_with(ORIGIN_PREFIX.as_bytes())
        };
        let previous = previous.filter(has_same_origin).cloned().ok_or(cause)?;
        finding.message.push_str("; the previous certificate stays in use");
        session.report(finding);
        Ok(previous)
    })?;
    declare(&file)
}

/// Returns the text of a template in `sslCertificates`. If a change of its objects has made the key pair unusable, reports
/// that and returns the previous one, so that other changes still take effect.
pub(crate) fn or_previous(source: &FileSource, rendered: Result<String, Error>) -> Result<String, Error> {
    let path = &source.path;
    if rendered.as_ref().is_err_and(fails_render) {
        return rendered;
    }
    with(|session| {
        let digest = rendered.as_ref().ok().map(|text| Digest::compute(text.as_bytes()));
        let quarantined = &session.inputs.quarantined;
        let Some(previous) = session.memo.history.certificate(path, quarantined) else {
            return rendered;
        };
        if Some(previous.digest) == digest {
            // HAProxy checks a render in the background, and may still reject this version.
            if session.memo.history.certificate_versions(path) > 1 {
                session.records().optional_files.push(path.clone());
            }
            return rendered;
        }
        let previous = String::from_utf8_lossy(&previous.content).into_owned();
        let error = match &rendered {
            Err(error) => Some(failure::finding(&session.names, error, None).hint(MISSING_SOURCE_HINT)),
            Ok(text) => {
                let rejection = digest.and_then(|digest| quarantined.file(path, digest)).cloned();
                // A file may also have only a certificate or only a key.
                let was_pair = check_pair(path, &previous, &previous).is_ok();
                let invalid = check_pair(path, text, text).err().filter(|_| was_pair);
                rejection.or_else(|| Some(invalid?.finding().at(session.names.display(&source.template), 0, 0)))
            }
        };
        let Some(mut finding) = error else {
            session.records().optional_files.push(path.clone());
            return rendered;
        };
        finding.message.push_str("; the previous certificate stays in use");
        session.report(finding);
        Ok(previous)
    })?
}

pub(crate) fn ca_file(name: &str, pem: &str) -> Result<Value, Error> {
    let path = path("ssl", name)?;
    check_ca(&path, pem)?;
    declare(&File::new(path, FileKind::Ca, format!("{}\n", pem.trim())))
}

pub(crate) fn crl_file(name: &str, pem: &str) -> Result<Value, Error> {
    let path = path("ssl", name)?;
    require_pem(&path, pem, "X509 CRL")?;
    declare(&File::new(path, FileKind::Crl, format!("{}\n", pem.trim())))
}

/// Returns why `certificate` would reject the pair, or none. A value that is not a string counts as empty.
pub(crate) fn certificate_error(certificate: &Value, key: &Value) -> Value {
    let [certificate, key] = [certificate, key].map(|pem| pem.as_str().unwrap_or_default());
    Value::from(
        check_pair(&"the key pair", certificate, key)
            .err()
            .map(|cause| cause.message),
    )
}

/// Returns why `ca_file` would reject the text, or none.
pub(crate) fn ca_error(pem: &Value) -> Value {
    Value::from(
        check_ca(&"the CA bundle", pem.as_str().unwrap_or_default())
            .err()
            .map(|cause| cause.message),
    )
}

fn check_ca(path: &dyn Display, pem: &str) -> Result<(), Cause> {
    require_pem(path, pem, "CERTIFICATE")?;
    certificates::check_chain(pem).map_err(|error| unusable(path, error).hint("store the CA certificates as PEM"))
}

/// Validates a certificate and its key, and returns them as one PEM text.
fn check_pair(path: &dyn Display, certificate: &str, key: &str) -> Result<String, Cause> {
    require_pem(path, certificate, "CERTIFICATE")?;
    require_pem(path, key, "PRIVATE KEY")?;
    let content = format!("{}\n{}\n", certificate.trim(), key.trim());
    certificates::check_bundle(&content).map_err(|error| unusable(path, error).hint(KEY_PAIR_HINT))?;
    Ok(content)
}

fn unusable(path: &dyn Display, error: CertificateError) -> Cause {
    Cause::data(FindingCode::InvalidValue, format!("{path} {error}"))
}

fn require_pem(path: &dyn Display, pem: &str, label: &str) -> Result<(), Cause> {
    let complete = pem.contains("-----BEGIN ") && pem.contains(&format!("{label}-----")) && pem.contains("-----END ");
    let problem = if !complete {
        format!("{path} has no complete {label} block")
    } else if pem.chars().any(|c| c.is_control() && !matches!(c, '\n' | '\r' | '\t')) {
        format!("the {label} block of {path} contains control characters")
    } else {
        return Ok(());
    };
    Err(Cause::data(FindingCode::InvalidValue, problem).hint(KEY_PAIR_HINT))
}
