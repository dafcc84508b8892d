//! Stores the long bodies of fixed responses in the route tables, and puts references to them into options.

use route_model::{FixedResponse, Fragments};

use crate::{options::Options, translation::Translation};

/// The size of an error page.
pub(crate) const MAX_BODY_BYTES: usize = 128 * 1024;
/// Up to this size, a body stays in its policy.
const MAX_INLINE_BYTES: usize = 4096;
/// The start of a reference. No valid body has it.
pub(crate) const REFERENCE_MARK: char = '\0';

/// Replaces a long body with its reference, and returns that body.
pub(crate) fn store_long(translation: &mut Translation, options: &mut Options) -> Option<String> {
    let body = options
        .fixed_response_body
        .take_if(|body| body.len() > MAX_INLINE_BYTES)?;

    let mut fragments = Fragments::default();
    let keys = FixedResponse::store_body(&body, &mut fragments);
    for (key, fragment) in fragments {
        translation.map_entry("routes.map", &key, &fragment);
    }

    options.fixed_response_body = Some(format!("{REFERENCE_MARK}{keys}"));
    Some(body)
}

pub(crate) fn from_options(options: &Options) -> Option<FixedResponse> {
    let body = options.fixed_response_body.as_deref();
    let stored = body.and_then(|body| body.strip_prefix(REFERENCE_MARK));
    Some(FixedResponse {
        status: options.fixed_response_status.or(body.map(|_| 200))?,
        body: body.filter(|_| stored.is_none()).unwrap_or_default().to_owned(),
        content_type: options.fixed_response_content_type.clone(),
        stored_body: stored.map(str::to_owned),
        exempt: options
            .fixed_response_exempt
            .as_ref()
            .map(|networks| networks.join(",")),
    })
}
