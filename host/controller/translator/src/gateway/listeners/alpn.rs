//! The ALPN protocols of a TLS listener that terminates TLS.

use route_model::text;

use crate::{
    gateway::objects::{Listener, ListenerMode},
    translation::{Finding, Reason, Translation, to_text},
};

/// The key in `tls.options`.
const OPTION: &str = "haptic.rs/alpn";
const MAX_PROTOCOLS: usize = 8;

/// Returns the protocols as HAProxy's keyword `alpn` takes them, if the listener names valid ones.
pub(super) fn protocols(listener: &Listener) -> Option<String> {
    let written = to_text(listener.tls.options.get(OPTION)?);
    let names: Vec<_> = written
        .split([',', ' '])
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .collect();

    let is_valid =
        (1..=MAX_PROTOCOLS).contains(&names.len()) && names.iter().all(|name| text::is_word(name, 1..=64, "._/-"));
    (is_valid && listener.mode() == ListenerMode::Terminate).then(|| names.join(","))
}

/// Reports each key of `tls.options` that has no effect.
pub(super) fn report_options(translation: &mut Translation, listener: &Listener) {
    for key in listener.tls.options.keys() {
        let hint = if key != OPTION {
            format!("remove it; the only option is {OPTION}")
        } else if listener.mode() != ListenerMode::Terminate {
            "remove it, or use the protocol TLS with the mode Terminate".to_owned()
        } else if protocols(listener).is_none() {
            format!("list 1 to {MAX_PROTOCOLS} protocols, such as `postgresql` or `h2,http/1.1`")
        } else {
            continue;
        };

        let message = format!("listener {}: {key} in tls.options has no effect", listener.name);
        translation.warn(&Finding::warning(Reason::UnsupportedValue, message, &hint));
    }
}
