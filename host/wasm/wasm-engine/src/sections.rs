//! Reads and writes the top-level sections of a component or a core module, without parsing their content.

use wasm_encoder::Encode as _;
use wasmparser::BinaryReader;

/// The magic number and the version with which a file starts.
pub const HEADER_BYTES: usize = 8;
/// A component without any section.
pub const EMPTY_COMPONENT: [u8; HEADER_BYTES] = wasm_encoder::Component::HEADER;

const CUSTOM: u8 = 0;
pub(crate) const CORE_MODULE: u8 = 1;

#[derive(Clone, Copy)]
pub struct Section<'a> {
    pub(crate) id: u8,
    pub(crate) content: &'a [u8],
    /// The whole section, with its ID and its length.
    pub(crate) encoded: &'a [u8],
}

/// Returns the sections up to the first malformed one, which the compiler reports.
pub fn read(file: &[u8]) -> impl Iterator<Item = Section<'_>> {
    let mut rest = file.get(HEADER_BYTES..).unwrap_or_default();
    std::iter::from_fn(move || {
        let mut reader = BinaryReader::new(rest, 0);
        let id = reader.read_u8().ok()?;
        let length = reader.read_var_u32().ok()?;
        let content = reader.read_bytes(length as usize).ok()?;

        let encoded = rest.split_off(..reader.current_position())?;
        Some(Section { id, content, encoded })
    })
}

/// Returns the data of the last custom section with this name.
pub fn find_custom<'a>(file: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let named = read(file).filter_map(Section::as_custom);
    let (_, data) = named.filter(|(found, _)| *found == name).last()?;
    Some(data)
}

/// Returns the file with only the sections that `keep` accepts. Malformed bytes stay, for the compiler to report.
pub fn retain(file: &[u8], keep: impl Fn(Section<'_>) -> bool) -> Vec<u8> {
    let mut end = HEADER_BYTES.min(file.len());
    let mut kept = file[..end].to_vec();
    for section in read(file) {
        end += section.encoded.len();
        if keep(section) {
            kept.extend_from_slice(section.encoded);
        }
    }

    kept.extend_from_slice(&file[end..]);
    kept
}

pub fn append_custom(file: &mut Vec<u8>, name: &str, data: &[u8]) {
    let mut content = Vec::new();
    name.encode(&mut content);
    content.extend_from_slice(data);
    append(file, CUSTOM, &content);
}

pub(crate) fn append(file: &mut Vec<u8>, id: u8, content: &[u8]) {
    file.push(id);
    content.encode(file);
}

impl<'a> Section<'a> {
    /// Returns the name and the data of a custom section.
    pub fn as_custom(self) -> Option<(&'a str, &'a [u8])> {
        if self.id != CUSTOM {
            return None;
        }

        let mut reader = BinaryReader::new(self.content, 0);
        let name = reader.read_string().ok()?;
        Some((name, &self.content[reader.current_position()..]))
    }
}
