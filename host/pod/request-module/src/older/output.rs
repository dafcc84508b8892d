//! Divides a decision between the variable `txn.decision`, which the rules apply, and what only an action can do.
//!
//! The variable starts with `forward`, `reply=STATUS`, `page=STATUS` or `upload`. Parameters follow, each after a space.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bstr::ByteSlice as _;
use request_engine::{Action, Decision, HeaderEdits};

use crate::{
    ModuleSettings,
    blocks::{self, field_block, name_block},
    effects::{self, Variable},
    txn::SHORT_TEXT_BYTES,
};

pub(super) struct DecisionOutput {
    pub(super) text: Vec<u8>,
    pub(super) variables: Vec<Variable>,
    pub(super) request_edits: HeaderEdits,
}

impl DecisionOutput {
    pub(super) fn new(decision: &Decision, settings: &ModuleSettings, target: &[u8]) -> Self {
        let mut output = Self {
            text: effects::outcome(&decision.action).into_owned().into(),
            variables: effects::variables(decision, target),
            request_edits: HeaderEdits::default(),
        };
        if let Action::Forward(forward) = &decision.action {
            if let Some(target) = &forward.target {
                output.text.extend([b" target=", &target.replace(" ", "%20")[..]].concat());
            }
            if let Some(backend) = &forward.backend {
                output.text.extend([b" backend=", backend.as_bytes()].concat());
            }
            if !output.add_blocks("request", &forward.headers, settings) {
                output.request_edits = forward.headers.clone();
            }
        }
        if !effects::response_edits(decision).is_some_and(|edits| output.add_blocks("response", &edits, settings)) {
            output.variables.push(effects::flag(effects::EDITS_RESPONSE));
        }
        output
    }

    /// Adds the edits to the text, and returns whether the rules apply them.
    fn add_blocks(&mut self, message: &str, edits: &HeaderEdits, settings: &ModuleSettings) -> bool {
        if edits.is_empty() || !settings.has_header_blocks || !blocks::can_apply(edits) {
            return edits.is_empty();
        }
        let blocks = [
            ("remove", (!edits.removed.is_empty()).then(|| name_block(&edits.removed))),
            ("add", (!edits.added.is_empty()).then(|| field_block(blocks::pairs(&edits.added)))),
        ];
        let parameter =
            |(edit, block): (&str, Option<_>)| Some(format!(" {message}_{edit}={}", BASE64_STANDARD.encode(block?)));
        let text: String = blocks.into_iter().filter_map(parameter).collect();
        let fits = self.text.len() + text.len() <= SHORT_TEXT_BYTES;
        self.text.extend(if fits { text.as_bytes() } else { &[] });
        fits
    }

    /// Returns whether the rules need nothing but the text.
    pub(super) fn is_text_only(&self) -> bool {
        (1..=SHORT_TEXT_BYTES).contains(&self.text.len()) && self.variables.is_empty() && self.request_edits.is_empty()
    }
}
