//! The read-only files of `spec.request.data`. A pod holds each one once, so read only the parts that a request needs.

use crate::PluginError;
#[cfg(target_family = "wasm")]
use crate::bindings::request::haptic::plugin::data as host;

const MAX_READ_BYTES: u32 = 1 << 20;

/// Returns the length of a file in bytes.
pub fn size(name: &str) -> Result<u64, PluginError> {
    host::size(name).map_err(PluginError::new)
}

/// Returns at most `length` bytes from `offset`, and fewer at the end of the file.
pub fn read(name: &str, offset: u64, length: u32) -> Result<Vec<u8>, PluginError> {
    let read = |offset, length: u32| host::read(name, offset, length.min(MAX_READ_BYTES)).map_err(PluginError::new);
    let mut content = read(offset, length)?;
    for done in (MAX_READ_BYTES..length).step_by(MAX_READ_BYTES as usize) {
        if content.len() < done as usize {
            break;
        }
        content.extend(read(offset + u64::from(done), length - done)?);
    }
    Ok(content)
}

#[cfg(not(target_family = "wasm"))]
mod host {
    use crate::testing::handler::with_grants;

    fn with_file<T>(name: &str, call: impl FnOnce(&[u8]) -> T) -> Result<T, String> {
        let missing = || format!("there is no data file `{name}`; list it in `spec.request.data` of the HAProxyPlugin");
        with_grants(|grants| grants.data.get(name).map(|content| call(content)).ok_or_else(missing))
    }

    pub(super) fn size(name: &str) -> Result<u64, String> {
        with_file(name, |content| content.len() as u64)
    }

    pub(super) fn read(name: &str, offset: u64, length: u32) -> Result<Vec<u8>, String> {
        with_file(name, |content| {
            let rest = content
                .get(usize::try_from(offset).unwrap_or(usize::MAX)..)
                .unwrap_or_default();
            rest[..rest.len().min(length as usize)].to_vec()
        })
    }
}
