//! The step for requests whose target is unusual.

use mlua::{Lua, Result};
use request_engine::inspection::{agrees_with_host, needs_normalizing, normalize_path};

use crate::{Txn, WorkerThread};

/// Normalizes the path, and returns whether the request is valid.
pub(super) fn inspect(_: &Lua, worker: &WorkerThread, txn: Txn) -> Result<bool> {
    // HAProxy compares the two itself, unless it admits raw URLs.
    if worker.settings.admits_raw_urls && txn.fetch("fc_http_major", ())? == b"1" {
        let url = txn.fetch("url", ())?;
        if !agrees_with_host(&url, &txn.fetch("req_hdr", "host")?) {
            return Ok(false);
        }
    }
    let path = txn.fetch("path", ())?;
    if !worker.settings.normalizes_paths || !needs_normalizing(&path) {
        return Ok(true);
    }
    let Some(normal) = normalize_path(&path) else { return Ok(false) };
    txn.set_text("txn.sent_target", &txn.fetch("pathq", ())?)?;
    if normal != path {
        txn.set_path(&normal)?;
    }
    Ok(true)
}
