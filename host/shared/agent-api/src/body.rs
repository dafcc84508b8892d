use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use haptic_model::FilePath;

use crate::ApplyManifest;

/// A decoded apply request: the manifest and the content of its parts.
#[derive(Clone, Debug)]
pub struct ApplyBody {
    /// The description of the apply.
    pub manifest: ApplyManifest,
    /// Content by path, as zero-copy slices of the body.
    pub parts: BTreeMap<FilePath, Bytes>,
}

/// An error for a body that is not in the format of [`ApplyBody::encode`].
#[derive(Debug)]
pub struct MalformedBody(String);

impl ApplyBody {
    /// Encodes a manifest and its parts. `parts` must be in the order of `manifest.parts`.
    ///
    /// # Errors
    ///
    /// Fails if the manifest cannot be serialized as JSON or exceeds 4 GiB.
    pub fn encode(manifest: &ApplyManifest, parts: &[Bytes]) -> Result<Bytes, MalformedBody> {
        let json = serde_json::to_vec(manifest).map_err(|error| MalformedBody(error.to_string()))?;
        let length = u32::try_from(json.len()).map_err(|error| MalformedBody(error.to_string()))?;
        let total = 4 + json.len() + parts.iter().map(Bytes::len).sum::<usize>();
        let mut body = BytesMut::with_capacity(total);
        body.put_u32(length);
        body.put_slice(&json);
        for part in parts {
            body.put_slice(part);
        }
        Ok(body.freeze())
    }

    /// Decodes a complete body.
    ///
    /// # Errors
    ///
    /// Fails if the body is truncated, has trailing bytes, or has an invalid manifest.
    pub fn decode(mut body: Bytes) -> Result<Self, MalformedBody> {
        if body.len() < 4 {
            return Err(MalformedBody("it is shorter than its length field".to_owned()));
        }
        let length = body.get_u32() as usize;
        if body.len() < length {
            return Err(MalformedBody("its manifest is truncated".to_owned()));
        }
        let manifest: ApplyManifest = serde_json::from_slice(&body.split_to(length))
            .map_err(|error| MalformedBody(format!("its manifest is not valid: {error}")))?;
        let sizes: BTreeMap<_, _> = manifest
            .listed_files()
            .iter()
            .map(|file| (&file.path, file.part_length()))
            .collect();
        let mut parts = BTreeMap::new();
        for path in &manifest.parts {
            let Some(size) = sizes.get(path) else {
                return Err(MalformedBody(format!(
                    "part `{path}` is not listed in the manifest's files"
                )));
            };
            let size = usize::try_from(*size).unwrap_or(usize::MAX);
            if body.len() < size {
                return Err(MalformedBody(format!("part `{path}` is truncated")));
            }
            parts.insert(path.clone(), body.split_to(size));
        }
        if !body.is_empty() {
            return Err(MalformedBody(format!("{} bytes follow the last part", body.len())));
        }
        Ok(Self { manifest, parts })
    }
}

impl std::fmt::Display for MalformedBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the apply body is malformed: {}", self.0)
    }
}

impl std::error::Error for MalformedBody {}
