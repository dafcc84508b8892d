//! Converts nginx snippets: to header edits if they have nothing else, or else to the fields for their text.

use route_model::Block;
use route_options::{OptionName, field_name};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{filters::HeaderDirection, options::ConvertedOptions};
use crate::{ExistingObject, SourceIngress};

/// The snippets that can apply to the paths of one Ingress.
pub(super) struct Snippets<'a> {
    own: &'a SourceIngress,
    /// The other Ingresses of its namespace and hosts. The server snippet of one applies to all.
    neighbours: Vec<&'a SourceIngress>,
}

#[derive(Clone, Copy)]
struct SnippetContext {
    /// The option with the translation.
    block: OptionName,
    /// The native option with the text.
    snippet: OptionName,
    /// The key of ingress-nginx.
    annotation: &'static str,
}

const SERVER: SnippetContext = SnippetContext {
    block: OptionName::ServerBlock,
    snippet: OptionName::NginxServerSnippet,
    annotation: "server-snippet",
};
const LOCATION: SnippetContext = SnippetContext {
    block: OptionName::LocationBlock,
    snippet: OptionName::NginxLocationSnippet,
    annotation: "configuration-snippet",
};
const AUTH: SnippetContext = SnippetContext {
    block: OptionName::AuthBlock,
    snippet: OptionName::NginxAuthSnippet,
    annotation: "auth-snippet",
};

// === impl Snippets ===

impl<'a> Snippets<'a> {
    pub(super) fn new(sources: &'a [SourceIngress], index: usize) -> Self {
        let own = &sources[index];
        let is_neighbour = |other: &&SourceIngress| {
            other.ingress.name.namespace == own.ingress.name.namespace
                && other.ingress.name != own.ingress.name
                && !other.ingress.hosts.is_disjoint(&own.ingress.hosts)
        };
        Self {
            own,
            neighbours: sources.iter().filter(is_neighbour).collect(),
        }
    }

    /// Replaces the options with the translated snippets. One remains if its text is unknown.
    pub(super) fn convert(&self, converted: &mut ConvertedOptions<'_>, policies: &[&ExistingObject]) {
        let blocks = [SERVER, LOCATION, AUTH].map(|context| (context, read_block(&converted.take(context.block))));
        // A snippet can read the variables of the others.
        let are_edits = blocks[2].1 == Block::default() && blocks.iter().all(|(_, block)| only_edits_headers(block));
        for (context, block) in blocks.into_iter().filter(|(_, block)| *block != Block::default()) {
            let field = field_name(context.snippet.key_name());
            let policy_text = policies.iter().rev().find_map(|policy| policy.spec()[&field].as_str());
            if are_edits && policy_text.is_none() {
                add_edits(converted, block);
            } else if let Some(text) = policy_text.map(str::to_owned).or_else(|| self.text(context, &block)) {
                converted.set(context.snippet, text);
            } else {
                converted.set(context.block, json!(block));
            }
        }
    }

    /// Returns whether the server snippet may deny requests for the paths of another Ingress that lacks it. That
    /// Ingress serves its paths until it is deleted, and test requests cannot reveal everything that a snippet denies.
    pub(super) fn protects_neighbour(&self) -> bool {
        let server_block = |source: &SourceIngress| source.outline.plain.get(SERVER.block).map(read_block);
        let own = server_block(self.own).filter(Block::may_deny);
        own.is_some() && self.neighbours.iter().any(|neighbour| server_block(neighbour) != own)
    }

    /// Returns the text of which a block is the translation.
    fn text(&self, context: SnippetContext, block: &Block) -> Option<String> {
        let own = context.find(self.own);
        if let Some((text, _)) = own.as_ref().filter(|(_, own)| own == block) {
            return Some((*text).clone());
        }
        self.neighbours
            .iter()
            .filter_map(|neighbour| context.find(neighbour))
            .find_map(|(text, mut combined)| {
                if combined == *block {
                    return Some(text.clone());
                }
                let (own_text, own_block) = own.clone()?;
                combined.append(own_block);
                (combined == *block).then(|| format!("{text}\n{own_text}"))
            })
    }
}

// === impl SnippetContext ===

impl SnippetContext {
    /// Returns the text and the translation of an Ingress's own snippet.
    fn find(self, source: &SourceIngress) -> Option<(&String, Block)> {
        let annotations = &source.ingress.annotations;
        let native = annotations.get(&format!("haptic.rs/{}", self.snippet.key_name()));
        let usual = annotations.get(&format!("nginx.ingress.kubernetes.io/{}", self.annotation));
        let is_key = |key: &str| key.rsplit_once('/').is_some_and(|(_, name)| name == self.annotation);
        let text = native
            .or(usual)
            .or_else(|| annotations.iter().find(|(key, _)| is_key(key)).map(|(_, text)| text))?;
        Some((text, read_block(source.outline.plain.get(self.block)?)))
    }
}

fn read_block(option: &Value) -> Block {
    Block::deserialize(option).unwrap_or_default()
}

fn only_edits_headers(block: &Block) -> bool {
    let edits = Block {
        request: block.request.clone(),
        response: block.response.clone(),
        ..Block::default()
    };
    *block == edits
        && block
            .response
            .iter()
            .all(|[operation, name, _]| operation == "set" && !name.contains('*'))
}

fn add_edits(converted: &mut ConvertedOptions<'_>, block: Block) {
    let request = block
        .request
        .into_iter()
        .map(|[name, value]| (HeaderDirection::Request, name, value));
    let response = block
        .response
        .into_iter()
        .map(|[_, name, value]| (HeaderDirection::Response, name, value));
    for (direction, name, value) in request.chain(response) {
        if value.is_empty() {
            converted.append(direction.removed(), json!(name));
        } else {
            converted.append(direction.set(), json!([name, value]));
        }
    }
}
