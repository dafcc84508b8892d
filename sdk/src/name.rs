//! Names from the rendered output, as a message shows them.

use std::fmt::{self, Write as _};

/// The most characters of a name, so that tenants' long paths do not exhaust the plugin's output limit.
const MAX_NAME_CHARACTERS: usize = 120;

/// Writes a name, shortened and without control characters.
pub(crate) fn write_name(f: &mut fmt::Formatter<'_>, mut characters: impl Iterator<Item = char>) -> fmt::Result {
    for character in characters.by_ref().take(MAX_NAME_CHARACTERS) {
        f.write_char(if character.is_control() {
            char::REPLACEMENT_CHARACTER
        } else {
            character
        })?;
    }

    if characters.next().is_some() {
        f.write_char('…')?;
    }
    Ok(())
}
