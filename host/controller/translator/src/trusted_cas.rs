//! The setting `trusted_cas`. A server of HAProxy has one CA file, so that file has the system's CAs too.

use route_model::text;

use crate::{
    ingress::trust::SYSTEM_CA,
    translation::{Collection, Result, Setting, Stop, Translation},
};

const TRUSTED_CAS: Setting<String> = Setting::new("trusted_cas");

/// The path of the file, under the empty key.
const FILE: Collection<(), String> = Collection::new("_trusted-cas");

pub(crate) fn declare(translation: &mut Translation) -> Result<()> {
    let own = TRUSTED_CAS.get(translation)?;
    let own = own.trim_start_matches('\u{feff}').trim();
    if own.is_empty() {
        return Ok(());
    }
    if let Some(problem) = translation.host.ca_error(own)? {
        let hint = "set it to the CA certificates as PEM";
        return Err(Stop::invalid_setting(
            "trusted_cas",
            format!("the CAs are invalid: {problem}"),
            hint,
        ));
    }

    // A new name reloads HAProxy, which ends the connections that a removed CA has verified.
    let pem = format!("{own}\n{}", translation.host.system_cas()?);
    let name = format!("trusted_{}.pem", text::digest(&pem, 32));
    let path = translation.host.ca_file(&name, &pem)?;
    FILE.emit(translation, (), &path);
    Ok(())
}

/// Returns the `ca-file` for a server that has no CA of its own.
pub(crate) fn file(translation: &mut Translation) -> Result<String> {
    if TRUSTED_CAS.get(translation)?.is_empty() {
        return Ok(SYSTEM_CA.to_owned());
    }
    Ok(FILE.first(translation, ())?.unwrap_or_else(|| SYSTEM_CA.to_owned()))
}
