//! Compares the product with the sources of the generated references, which are mostly in `docs/reference/src`.

mod backend_annotations;
mod environment;
mod findings;
mod functions;
mod metrics;
mod snippets;
