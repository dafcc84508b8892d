//! Parses PEM blocks and records their positions. HAProxy ignores text between blocks, so it silently skips a whole
//! block if the `BEGIN` line is damaged.

use base64::{
    DecodeError, Engine as _, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use common::Findings;
use haptic_plugin_sdk::{File, Position};

/// Decodes like OpenSSL: padding is required, and unused trailing bits may be set.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::RequireCanonical),
);

/// A parsed PEM file.
#[derive(Debug, Default)]
pub(crate) struct Pem {
    /// The blocks in file order.
    pub(crate) blocks: Vec<Block>,
    /// Whether the file contains fragments of a block, so that a certificate or key is missing from `blocks`.
    pub(crate) damaged: bool,
}

/// A PEM block.
#[derive(Debug)]
pub(crate) struct Block {
    /// The line of `-----BEGIN`.
    pub(crate) line: u32,
    /// The label after `BEGIN`.
    pub(crate) label: String,
    /// Whether the block's headers mark it as encrypted.
    pub(crate) encrypted: bool,
    /// The decoded content, or `None` if the block is encrypted or a decoding error has been reported.
    pub(crate) der: Option<Vec<u8>>,
}

/// A block whose `END` line has not been read yet.
struct OpenBlock {
    line: u32,
    label: String,
    encrypted: bool,
    /// The base64 text without line endings.
    text: Vec<u8>,
    /// The offset in `text`, the line number and the offset in the line of each word.
    starts: Vec<(usize, u32, usize)>,
}

/// Reads all blocks and reports those that are damaged.
pub(crate) fn read(file: &File, content: &[u8], findings: &mut Findings) -> Pem {
    let mut pem = Pem::default();
    // A DER SEQUENCE with a two-byte length, as `openssl x509 -outform DER` writes it.
    if content.starts_with(&[0x30, 0x82]) {
        let message = "the file is in DER format, but HAProxy requires PEM; convert it with `openssl x509 -inform DER`";
        findings.error(file.whole(), message);
        pem.damaged = true;
        return pem;
    }
    let mut reader = Reader {
        file,
        findings,
        pem,
        open: None,
        last_damaged: 0,
        empty: Vec::new(),
    };
    for (line, number) in content.split(|byte| *byte == b'\n').zip(1..) {
        // Concatenated files can each start with a byte order mark, which OpenSSL skips.
        let line = line
            .strip_prefix(b"\xef\xbb\xbf")
            .filter(|_| reader.open.is_none())
            .unwrap_or(line);
        reader.line(number, line.trim_ascii_end());
    }
    if let Some(open) = reader.open.take() {
        reader.unclosed(&open);
    }
    reader.empty_blocks();
    reader.pem
}

struct Reader<'a> {
    file: &'a File,
    findings: &'a mut Findings,
    pem: Pem,
    open: Option<OpenBlock>,
    /// The last line that belonged to a damaged block.
    last_damaged: u32,
    /// The line and label of each block without content.
    empty: Vec<(u32, String)>,
}

// === impl Reader ===

impl Reader<'_> {
    fn line(&mut self, number: u32, text: &[u8]) {
        if let Some(label) = bracketed(text, b"-----BEGIN ") {
            if let Some(open) = self.open.take() {
                self.unclosed(&open);
            }
            let label = String::from_utf8_lossy(label).into_owned();
            self.open = Some(OpenBlock {
                line: number,
                label,
                encrypted: false,
                text: Vec::new(),
                starts: Vec::new(),
            });
        } else if let Some(label) = bracketed(text, b"-----END ") {
            self.end(number, label);
        } else if let Some(open) = &mut self.open {
            open.take(number, text);
        } else {
            self.outside(number, text);
        }
    }

    fn end(&mut self, number: u32, label: &[u8]) {
        let Some(open) = self.open.take() else {
            let message = "this `END` line has no matching `BEGIN`; restore the `-----BEGIN …-----` line";
            if self.continues_damage(number) {
                self.damage(number, message);
            } else {
                self.findings.warn(self.at(number, 1), message);
            }
            return;
        };
        if open.label.as_bytes() != label {
            let line = open.line;
            let began = &open.label;
            let message = format!("this `END` label does not match the `{began}` block that begins on line {line}");
            self.findings.error(self.at(number, 1), message);
            self.pem.damaged = true;
        }
        if open.text.is_empty() && !open.encrypted {
            self.empty.push((open.line, open.label));
            return;
        }
        let der = self.decode(&open);
        self.pem.blocks.push(Block {
            line: open.line,
            label: open.label,
            encrypted: open.encrypted,
            der,
        });
    }

    /// Reports empty blocks. HAProxy stops reading certificates at one, which is harmless only after the last of them.
    fn empty_blocks(&mut self) {
        let last = self
            .pem
            .blocks
            .iter()
            .rfind(|block| block.label.ends_with("CERTIFICATE"))
            .map(|block| block.line);
        for (line, label) in std::mem::take(&mut self.empty) {
            let message = format!("the `{label}` block is empty; restore its base64 content or remove it");
            if last.is_some_and(|last| last < line) && !label.ends_with("PRIVATE KEY") {
                self.findings.warn(self.at(line, 1), message);
            } else {
                self.findings.error(self.at(line, 1), message);
                self.pem.damaged = true;
            }
        }
    }

    fn decode(&mut self, open: &OpenBlock) -> Option<Vec<u8>> {
        if open.encrypted {
            return None;
        }
        match BASE64.decode(&open.text) {
            Ok(der) => Some(der),
            Err(error) => {
                let (offset, description) = match error {
                    // Do not report the byte, because it may be part of a key.
                    DecodeError::InvalidByte(offset, _) => (offset, "an invalid base64 character"),
                    DecodeError::InvalidLastSymbol { offset, .. } => (offset, "an invalid final base64 character"),
                    DecodeError::InvalidLength(_) | DecodeError::InvalidPadding => {
                        (open.text.len() - 1, "truncated base64")
                    }
                };
                let position = self.position_in(open, offset);
                let message = format!(
                    "the `{}` block on line {} contains {description}; copy it again",
                    open.label, open.line
                );
                self.findings.error(position, message);
                None
            }
        }
    }

    /// Maps an offset in the block's base64 text to a position in the file.
    fn position_in(&self, open: &OpenBlock, offset: usize) -> Position {
        let index = open
            .starts
            .partition_point(|(start, ..)| *start <= offset)
            .saturating_sub(1);
        let (start, line, indent) = open.starts[index];
        self.at(line, u32::try_from(offset - start + indent + 1).unwrap_or(u32::MAX))
    }

    fn unclosed(&mut self, open: &OpenBlock) {
        let message = format!(
            "the `{}` block has no `-----END {}-----` line; restore it",
            open.label, open.label
        );
        self.findings.error(self.at(open.line, 1), message);
        self.pem.damaged = true;
    }

    fn outside(&mut self, number: u32, text: &[u8]) {
        if text.is_empty() || text.starts_with(b"#") {
            return;
        }
        let upper = text.to_ascii_uppercase();
        let mut words = upper
            .split(|byte| !byte.is_ascii_alphabetic())
            .filter(|word| !word.is_empty());
        let is_marker = text.contains(&b'-') && matches!(words.next(), Some(b"BEGIN" | b"END")) && {
            // Prose such as `End of the sub-CA list` starts and ends with a letter.
            !(text[0].is_ascii_alphabetic() && text[text.len() - 1] != b'-')
        };
        // Fingerprints and underlines also consist of base64 characters.
        let is_encoded = text.iter().all(|byte| is_base64(*byte));
        let is_decoration = text.iter().all(|byte| byte.is_ascii_hexdigit() || *byte == b'=');
        if is_marker {
            self.damage(
                number,
                "this line is not a valid `-----BEGIN …-----` line, so its block is skipped; use five dashes on \
                 each side",
            );
        } else if text.len() >= 60 && is_encoded && !is_decoration {
            self.damage(
                number,
                "HAProxy ignores base64 outside of a block; restore its `-----BEGIN …-----` line",
            );
        } else if is_encoded && self.continues_damage(number) {
            self.last_damaged = number;
        }
    }

    fn continues_damage(&self, number: u32) -> bool {
        self.last_damaged != 0 && self.last_damaged + 1 == number
    }

    /// Records a line of a damaged block. Of consecutive lines, only the first is reported.
    fn damage(&mut self, number: u32, message: &str) {
        self.pem.damaged = true;
        if !self.continues_damage(number) {
            self.findings.error(self.at(number, 1), message);
        }
        self.last_damaged = number;
    }

    fn at(&self, line: u32, column: u32) -> Position {
        Position::at(self.file.path(), line, column)
    }
}

// === impl OpenBlock ===

impl OpenBlock {
    fn take(&mut self, number: u32, text: &[u8]) {
        // Encrypted keys in the traditional OpenSSL format have headers.
        if self.text.is_empty() && text.contains(&b':') {
            self.encrypted |= text.starts_with(b"Proc-Type:") && text.ends_with(b"ENCRYPTED");
            return;
        }
        // OpenSSL skips blanks in base64.
        let mut indent = 0;
        for word in text.split(|byte| matches!(byte, b' ' | b'\t')) {
            if !word.is_empty() {
                self.starts.push((self.text.len(), number, indent));
                self.text.extend_from_slice(word);
            }
            indent += word.len() + 1;
        }
    }
}

/// Returns the text between `start` and the five trailing dashes.
fn bracketed<'a>(text: &'a [u8], start: &[u8]) -> Option<&'a [u8]> {
    text.strip_prefix(start)?.strip_suffix(b"-----")
}

fn is_base64(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=')
}
