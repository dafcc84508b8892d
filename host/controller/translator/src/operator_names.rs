//! Completes the names of servers in the operator's settings. HAProxy's resolver has no search domains.

use serde::Serialize;

use crate::translation::{Resource, Result, Translation, settings::EXTERNAL_NAMES};

#[derive(Serialize)]
pub(crate) struct ServerAddress {
    address: String,
    /// Whether DNS knows the name. A single label may come from a search domain or `/etc/hosts`, which only libc reads.
    is_full_name: bool,
}

/// Completes the name in `HOST:PORT` if it is a Service's.
pub(crate) fn complete(translation: &mut Translation, address: String) -> Result<ServerAddress> {
    let (host, port) = address.rsplit_once(':').unwrap_or((&address, ""));
    let domain = &EXTERNAL_NAMES.get(translation)?.cluster_domain;

    let name = match host.split('.').collect::<Vec<_>>()[..] {
        [.., "svc"] => format!("{host}.{domain}"),
        [service, namespace] if translation.exists(Resource::Services, &[namespace, service])? => {
            format!("{host}.svc.{domain}")
        }
        _ => host.to_owned(),
    };
    Ok(ServerAddress {
        is_full_name: name.contains('.'),
        address: format!("{name}:{port}"),
    })
}
