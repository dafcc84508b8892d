//! References to TLS Secrets and CA certificates.

use crate::{
    gateway::{conditions::Problem, objects::Reference, permissions::Referrer},
    secrets::{DataObject, DataSource, Revocations},
    translation::{Reason, Resource, Result, Translation},
};

/// The result of checking a reference to a TLS Secret. A Secret with unusable content exists and also has a problem.
pub(crate) struct KeyPairCheck {
    pub(crate) exists: bool,
    pub(crate) problem: Option<Problem>,
}

/// The usable parts of a list of CA references.
#[derive(Default)]
pub(crate) struct CaReferences {
    pub(crate) certificates: Vec<DataSource>,
    pub(crate) revocations: Vec<DataSource>,
    pub(crate) problem: Option<Problem>,
    /// Why a revocation list is not usable.
    pub(crate) revocation_problem: Option<Problem>,
}

/// Checks a reference to a TLS Secret. Every problem is reported with `reason`, except for a missing ReferenceGrant.
pub(crate) fn check_key_pair(
    translation: &mut Translation,
    referrer: Referrer<'_>,
    reference: &Reference,
    reason: Reason,
) -> Result<KeyPairCheck> {
    let namespace = reference.namespace_or(referrer.namespace);
    let name = &reference.name;
    let missing = |problem| {
        Ok(KeyPairCheck {
            exists: false,
            problem: Some(problem),
        })
    };
    if !reference.is_core() || reference.kind_or("Secret") != "Secret" {
        return missing(Problem(
            reason,
            format!("the certificate {name} is not a Secret; refer to a TLS Secret"),
        ));
    }
    if let Err(problem) = referrer.check_grant(translation, "Secret", namespace, name) {
        return missing(problem);
    }
    let Some(secret) = DataObject::secret(translation, namespace, name)? else {
        return missing(Problem(
            reason,
            format!("Secret {namespace}/{name} does not exist; create it"),
        ));
    };

    let error = secret.key_pair_error(translation)?;
    let problem = error.map(|error| Problem(reason, format!("Secret {namespace}/{name} is not usable: {error}")));
    Ok(KeyPairCheck { exists: true, problem })
}

/// Checks references to CA certificates. `wrong_kind` is the reason for an object that cannot hold any.
pub(crate) fn check_ca_references(
    translation: &mut Translation,
    referrer: Referrer<'_>,
    references: &[Reference],
    wrong_kind: Reason,
) -> Result<CaReferences> {
    let mut all = CaReferences::default();
    for reference in references {
        let kind = &*reference.kind;
        let namespace = reference.namespace_or(referrer.namespace);
        let name = &reference.name;
        let label = format!("{kind} {namespace}/{name}");
        let unusable = |error: &str| {
            Some(Problem(
                Reason::InvalidCACertificateRef,
                format!("{label} is not usable: {error}"),
            ))
        };
        let resource = match kind {
            "Secret" if reference.is_core() => Resource::Secrets,
            "ConfigMap" if reference.is_core() => Resource::ConfigMaps,
            _ => {
                let message = format!("{label} cannot hold a CA certificate; refer to a ConfigMap or Secret");
                all.problem = Some(Problem(wrong_kind, message));
                continue;
            }
        };
        if let Err(problem) = referrer.check_grant(translation, kind, namespace, name) {
            all.problem = Some(problem);
            continue;
        }

        let source = DataSource(resource, namespace.to_owned(), name.clone());
        let Some(object) = source.read(translation)? else {
            all.problem = unusable("it does not exist");
            continue;
        };

        let authority = object.authority(translation)?;
        match authority.error {
            _ if !authority.has_certificates => all.problem = unusable("it has no key ca.crt"),
            Some(error) => all.problem = unusable(&error),
            None => all.certificates.push(source.clone()),
        }
        match authority.revocations {
            Revocations::Absent => {}
            Revocations::Valid => all.revocations.push(source),
            Revocations::Invalid => {
                all.revocation_problem = unusable("ca.crl is not a PEM revocation list; fix or remove the key");
            }
        }
    }
    Ok(all)
}
