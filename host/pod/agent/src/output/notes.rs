//! The last labels of an access log record, whose names start with `haptic_`. They describe the request, not its route.

use memchr::memmem;

const START: &[u8] = b",haptic_";

#[derive(Default)]
pub(super) struct RecordNotes<'a> {
    /// Why HAProxy has responded in the place of a backend.
    pub(super) reason: Option<&'a [u8]>,
    /// Whether the route has no access log.
    is_unlogged: bool,
    /// `TERMINATION_STATE/RETRIES`, if the configuration has `option dontlog-normal`.
    end: Option<&'a [u8]>,
}

impl<'a> RecordNotes<'a> {
    /// Returns the labels of the route, and the notes. Unknown notes are ignored, because the templates may be newer.
    pub(super) fn split(labels: &'a [u8]) -> (&'a [u8], Self) {
        let (labels, rest) = labels.split_at(memmem::find(labels, START).unwrap_or(labels.len()));

        let mut notes = Self::default();
        for note in rest.split(|byte| *byte == b',') {
            let mut parts = note.splitn(2, |byte| *byte == b'=');
            let name = parts.next().unwrap_or_default();
            let value = parts.next().filter(|value| !matches!(*value, b"" | b"-"));
            match name {
                b"haptic_reason" => notes.reason = value,
                b"haptic_unlogged" => notes.is_unlogged = value.is_some(),
                b"haptic_end" => notes.end = value,
                _ => {}
            }
        }
        (labels, notes)
    }

    /// Returns whether the request has a line in the access log.
    pub(super) fn is_logged(&self, status: Option<i16>) -> bool {
        // HAProxy's definition: no error and no retry, and a status below 500.
        let is_normal = matches!(self.end, Some([b'-' | b'L', _, b'/', b'0'])) && status < Some(500);
        !self.is_unlogged && !is_normal
    }
}
