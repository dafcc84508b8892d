//! A view of haproxy.cfg for validators: its sections, binds and servers, with inheritance resolved.
//!
//! ```
//! use haptic_plugin_sdk::{HaproxyConfig, Report, testing};
//!
//! let request = testing::rendered_output(
//!     "defaults\n  default-server ssl verify none\nbackend app\n  server web1 192.0.2.1:443\n",
//! );
//! let mut report = Report::default();
//! for section in HaproxyConfig::of(&request).sections() {
//!     for server in section.servers()? {
//!         if server.options.has("ssl") && server.verify() != "required" {
//!             report.violation(server.position(), "verified", format!("{server} must verify its certificate"));
//!         }
//!     }
//! }
//! assert_eq!(report.errors()[0].line, 4);
//! assert_eq!(report.errors()[0].message, "server web1 of backend app must verify its certificate (rule verified)");
//! # Ok::<(), haptic_plugin_sdk::PluginError>(())
//! ```
//!
//! The view does not check HAProxy's syntax.
//!
//! # Unknown values
//!
//! A plugin has no environment, so it cannot expand a variable. It also cannot read a crt-list that is not rendered.
//! Each element lists such gaps as [`Unknown`]. A rule must report one that concerns it, and never take it as safe.
//!
//! # Conditional blocks
//!
//! The view does not evaluate `.if`, so every branch counts. The binds and servers of all branches are listed. An
//! element whose inherited settings depend on a branch is listed once for each *variant*, with the same line. A
//! `defaults` or `global` section that starts inside a block counts as both present and absent. More than 256 variants
//! are a [`PluginError`]. A bind also has a variant for each set of options that its certificates have.

mod bind;
mod crt_list;
mod directive;
mod effective;
mod inheritance;
mod json;
mod keywords;
// A link to the crate `haproxy-lexer`, so that the copy of the SDK in a plugin's project is complete.
#[allow(unreachable_pub, reason = "the file is also the root of a crate")]
mod lexer;
mod options;
mod outline;
mod proxy_keywords;
mod section;
mod server;
mod settings;
#[cfg(test)]
mod tests;
mod tls;
mod unknown;
mod words;

use std::{borrow::Cow, cell::RefCell, collections::BTreeMap, rc::Rc};

pub use self::{
    bind::Bind,
    crt_list::CrtList,
    directive::Directive,
    effective::{EffectiveLine, EffectiveSection},
    json::VIEW_PATH,
    lexer::is_blank,
    options::{LineOption, Options},
    section::{Section, SectionKind},
    server::Server,
    settings::ProxySettings,
    tls::{TlsBound, TlsBounds, TlsVersion},
    unknown::{Unknown, UnknownCause, UnknownPart},
    words::{FirstWord, Words, first_word},
};
use self::{
    directive::directives,
    inheritance::Inheritance,
    outline::{Outline, read_outline},
    settings::{DefaultOptions, GlobalOptions},
};
use crate::{PluginError, RenderedOutput};

/// The haproxy.cfg of a request. It holds the file's text, and splits a line into words only when that is needed.
pub struct HaproxyConfig<'a> {
    request: &'a RenderedOutput,
    text: Cow<'a, [u8]>,
    outline: Outline,
    proxy_settings: Inheritance<ProxySettings>,
    default_options: Inheritance<DefaultOptions>,
    global_options: Inheritance<GlobalOptions>,
    effective_defaults: Inheritance<EffectiveSection>,
    effective_global: Inheritance<EffectiveSection>,
    crt_lists: RefCell<BTreeMap<String, Option<Rc<CrtList>>>>,
}

impl<'a> HaproxyConfig<'a> {
    /// Reads the request's haproxy.cfg, and finds its sections.
    pub fn of(request: &'a RenderedOutput) -> Self {
        let text = request.config.read_all();
        Self {
            request,
            outline: read_outline(&text),
            text,
            proxy_settings: Inheritance::from(SectionKind::Defaults),
            default_options: Inheritance::from(SectionKind::Defaults),
            global_options: Inheritance::from(SectionKind::Global),
            effective_defaults: Inheritance::from(SectionKind::Defaults),
            effective_global: Inheritance::from(SectionKind::Global),
            crt_lists: RefCell::default(),
        }
    }

    /// Returns the sections in the order of the file.
    pub fn sections(&self) -> impl Iterator<Item = Section<'_>> {
        (0..self.outline.sections.len()).map(|index| Section::new(self, index))
    }

    /// Returns the lines of all `global` sections, once for each [variant](self#conditional-blocks).
    pub fn global(&self) -> Result<Vec<Rc<EffectiveSection>>, PluginError> {
        self.effective_global.passed_on(self, &self.outline.last_global)
    }

    /// Returns the lines before the first section.
    pub fn preamble(&self) -> impl Iterator<Item = Directive<'_>> {
        let first = self.outline.sections.first();
        let end = first.map_or(self.text.len(), |section| section.bytes.start);
        directives(&self.text[..end], 1)
    }

    /// Returns the crt-list that a `bind` line names, or `None` if it is not among the request's files.
    pub fn crt_list(&self, name: &str) -> Option<Rc<CrtList>> {
        let mut lists = self.crt_lists.borrow_mut();
        let list = lists.entry(name.to_owned());
        list.or_insert_with(|| CrtList::find(&self.request.files, name).map(Rc::new))
            .clone()
    }
}
