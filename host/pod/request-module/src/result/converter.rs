//! The text that the converter returns: the edits, a line feed and the fields.
//!
//! It may also have the results of later calls. Their edits follow the first ones at fixed positions, and their fields
//! precede the first ones, so that the rules find each part without knowing the number of results. The outcome of a call
//! ends with `+` if the text has the next one's result.

use memchr::{memchr, memchr_iter, memchr2};
use request_engine::{
    Action, Decision, RouteNeeds,
    result_format::{DECISION_FIELDS, LATER_EDIT_BYTES, LATER_EDITS, RESPONSE_NAMES},
};

use super::{EncodedEdits, write_decision, write_variables};
use crate::{ModuleSettings, effects, facts::EngineCall, txn::SHORT_TEXT_BYTES};

const USUAL_FIELD_BYTES: usize = 512;

/// The values of `txn.edits` and `txn.decision` after one call.
pub(crate) struct CallResult {
    edits: Vec<u8>,
    fields: Vec<u8>,
    has_header_blocks: bool,
}

pub(crate) struct ConverterResults {
    edits: Vec<u8>,
    /// The position of the last call's edits.
    last_edits: usize,
    /// The fields of each call, in the order of the calls.
    fields: Vec<Vec<u8>>,
    has_header_blocks: bool,
}

// === impl CallResult ===

impl CallResult {
    /// Returns `None` if the call needs an action.
    pub(crate) fn new(
        call: &EngineCall<'_>,
        decision: &Decision,
        needs: RouteNeeds,
        settings: &ModuleSettings,
    ) -> Option<Self> {
        if effects::needs_action(decision) || !effects::variables(decision, &call.request.target).is_empty() {
            return None;
        }

        let request_edits = if let Action::Forward(forward) = &decision.action {
            Some(&forward.headers)
        } else {
            None
        };
        let edits = EncodedEdits::new(call, decision, request_edits, settings);
        if edits.remaining.is_some() || edits.needs_response_action {
            return None;
        }

        let mut fields = Vec::with_capacity(USUAL_FIELD_BYTES);
        write_decision(&mut fields, call, decision, needs);
        let count = DECISION_FIELDS + write_variables(&mut fields, call, decision);
        // A value with one of these bytes would shift or cut the fields.
        if memchr_iter(b' ', &fields).count() != count - 1 || memchr2(b'\n', 0, &fields).is_some() {
            return None;
        }

        Some(Self {
            edits: edits.encoded,
            fields,
            has_header_blocks: settings.has_header_blocks,
        })
    }
}

// === impl ConverterResults ===

impl ConverterResults {
    /// Returns `None` if the text may not fit into a buffer.
    pub(crate) fn new(first: CallResult) -> Option<Self> {
        let results = Self {
            edits: first.edits,
            last_edits: 0,
            fields: vec![first.fields],
            has_header_blocks: first.has_header_blocks,
        };
        let field_bytes = results.field_bytes();
        (results.padded_end(0, results.edits.len(), field_bytes) + field_bytes <= SHORT_TEXT_BYTES).then_some(results)
    }

    /// Adds the result of the next call. Returns false if there is no room for it.
    pub(crate) fn push(&mut self, next: CallResult) -> bool {
        let start = LATER_EDITS + (self.fields.len() - 1) * LATER_EDIT_BYTES;
        let field_bytes = self.field_bytes() + "+\n".len() + next.fields.len();
        let end = self.padded_end(start, next.edits.len(), field_bytes);
        if self.edits.len() - self.last_edits >= LATER_EDIT_BYTES || end + field_bytes > SHORT_TEXT_BYTES {
            return false;
        }

        // Without header blocks, the edits are lines.
        self.edits.push(b'\n');
        self.edits.resize(start, 0);
        self.edits.extend(next.edits);
        self.last_edits = start;

        if let Some(previous) = self.fields.last_mut() {
            previous.insert(memchr(b' ', previous).unwrap_or(0), b'+');
        }
        self.fields.push(next.fields);
        true
    }

    pub(crate) fn into_text(self) -> Vec<u8> {
        let end = self.padded_end(self.last_edits, self.edits.len() - self.last_edits, self.field_bytes());
        let mut text = self.edits;
        text.resize(end, 0);
        for fields in self.fields.iter().rev() {
            text.push(b'\n');
            text.extend_from_slice(fields);
        }
        text
    }

    fn field_bytes(&self) -> usize {
        self.fields.iter().map(|fields| fields.len() + 1).sum()
    }

    /// Returns where the last edits must end, so that the rules do not take the fields for edits of the response. Zero
    /// bytes are an empty block.
    fn padded_end(&self, start: usize, edit_bytes: usize, field_bytes: usize) -> usize {
        if self.has_header_blocks && edit_bytes <= RESPONSE_NAMES && edit_bytes + field_bytes > RESPONSE_NAMES {
            start + LATER_EDITS
        } else {
            start + edit_bytes
        }
    }
}
