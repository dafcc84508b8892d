//! The certificates of listeners, and the names that each one serves.

use route_model::text;
use serde_json::json;
use translation::{Certificate, Query, Reason, Result, Translation};

use super::{Listeners, Report};
use crate::{
    certificates::check_key_pair,
    conditions::Problem,
    objects::Listener,
    permissions::{Referrer, with_wildcards},
    ports::Port,
};

impl Listeners<'_> {
    /// Declares the certificates of the listeners that are accepted and terminate TLS.
    pub(super) fn add_certificates(
        &self,
        translation: &mut Translation,
        checked: &mut [(&Listener, Option<Port>, Report)],
    ) -> Result<()> {
        let referrer = Referrer { kind: self.owner.kind(), namespace: &self.owner.1 };
        let mut wanted = Vec::new();
        for (listener, port, report) in checked {
            let Some(port) = port.as_ref().filter(|_| report.rejected.is_none() && listener.mode().terminates_tls())
            else {
                continue;
            };
            let mut queries = Vec::new();
            for reference in &listener.tls.certificate_refs {
                let check = check_key_pair(translation, referrer, reference, Reason::InvalidCertificateRef)?;
                report.unresolved = check.problem.or(report.unresolved.take());
                let (namespace, name) = (reference.namespace_or(referrer.namespace), &reference.name);
                let field = format!("listener {}: Secret {namespace}/{name}", listener.name);
                // The last valid version replaces an unusable one.
                queries.extend(check.exists.then(|| Query::certificate(&field, namespace, name)));
            }
            wanted.push((*listener, port, report, queries));
        }
        translation.wait()?;
        for (listener, port, report, queries) in wanted {
            let loaded = queries.into_iter().map(|query| translation.get::<Option<Certificate>>(query));
            let loaded: Vec<_> = loaded.filter_map(Result::transpose).collect::<Result<_>>()?;
            if loaded.is_empty() || loaded.len() < listener.tls.certificate_refs.len() {
                let message = "the listener has no usable certificate; see tls.certificateRefs and the Events";
                report.unresolved.get_or_insert(Problem::new(Reason::InvalidCertificateRef, message));
                report.valid &= !loaded.is_empty();
            }
            self.serve(translation, listener, port, &loaded)?;
        }
        Ok(())
    }

    /// Makes the first certificate serve the listener's host name, and each one those of its own names that belong to
    /// the listener.
    fn serve(
        &self,
        translation: &mut Translation,
        listener: &Listener,
        port: &Port,
        loaded: &[Certificate],
    ) -> Result<()> {
        let (host, mode) = (&listener.hostname, listener.mode());
        let wildcard = format!("*.{}", host.split_once('.').map_or(&**host, |(_, parent)| parent));
        for (index, Certificate { path, names }) in loaded.iter().enumerate() {
            let mut served = Vec::new();
            for name in
                names.iter().filter(|it| text::is_lower_word(it.strip_prefix("*.").unwrap_or(it), 1..=253, "._-"))
            {
                if self.is_closest(translation, listener, name)? {
                    served.push(name.clone());
                }
                if !host.is_empty() && *name == wildcard {
                    served.push(host.clone());
                }
            }
            if index == 0 && !host.is_empty() {
                served.push(host.clone());
            }
            if !served.is_empty() {
                translation.crt_list_entry(&format!("{}_{}.crtlist", port.files, mode.name()), path, &served);
            }
            // A wildcard in a crt-list covers one label, so deeper names depend on the default certificate.
            if index == 0 && (host.is_empty() || host.starts_with("*.")) {
                let key = json!([self.id, listener.port, mode, u8::from(!host.is_empty())]);
                translation.emit("gateway-default-certificates", key, json!(path));
            }
        }
        Ok(())
    }

    /// Returns whether the listener covers a name, and no listener of its port covers it more specifically.
    fn is_closest(&self, translation: &mut Translation, listener: &Listener, name: &str) -> Result<bool> {
        let candidates: Vec<_> = with_wildcards(name).chain([String::new()]).collect();
        let Some(own) = candidates.iter().position(|candidate| *candidate == listener.hostname) else {
            return Ok(false);
        };
        for candidate in &candidates[..own] {
            if self.owner_of(translation, listener, candidate)?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
