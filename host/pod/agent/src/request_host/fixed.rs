//! A request host for one file set, without supervision. Validation tests use it.

use std::{collections::BTreeSet, path::Path};

use haptic_model::{FileSet, RequestModules};

use crate::request_host::{
    CheckFile, HostCommand, check_id,
    process::{HostFailure, HostProcess},
};

pub struct FixedHost {
    process: HostProcess,
    /// A message for each check or module that the host has rejected.
    pub rejections: Vec<String>,
}

// === impl FixedHost ===

impl FixedHost {
    /// Starts a host that has the checks among `files` and listens at `socket`.
    pub async fn start(
        command: &HostCommand,
        socket: &Path,
        files: &FileSet,
        modules: &RequestModules,
    ) -> Result<Self, HostFailure> {
        let mut process = HostProcess::start(command, socket, None).map_err(HostFailure::Start)?;
        let mut added = BTreeSet::new();
        let mut rejections = Vec::new();
        for (id, file) in files.values().filter_map(|file| Some((check_id(&file.path)?, file))) {
            let check = CheckFile::parse(&file.path, file.digest, &file.content);
            let Some(spec) = &check.spec else { continue };
            let mut compiled = Ok(());
            if let Some((digest, module)) = check.module.and_then(|digest| modules.get_key_value(&digest))
                && added.insert(*digest)
            {
                compiled = process.add_module(*digest, module).await?;
            }
            for (digest, file) in check.data.iter().filter_map(|digest| modules.get_key_value(digest)) {
                if added.insert(*digest) {
                    compiled = compiled.and(process.add_data(*digest, &file.wasm).await?);
                }
            }
            if let Err(error) = compiled.and(process.set_check(id, spec).await?) {
                rejections.push(format!("the request host rejected a check of {}: {error}", spec.owner));
            }
        }
        process.listen().await?;
        Ok(Self { process, rejections })
    }

    pub async fn stop(self) {
        self.process.stop().await;
    }
}
