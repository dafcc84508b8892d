//! Fetches the content that templates read with `http.fetch`.
//!
//! ```text
//! render ─missing request─▶ HttpSources::fetch ─new content─▶ ContentReview ─accepted─▶ store ─▶ render
//! ```
//!
//! The load gate and the offline commands run these steps before their render, with the pipeline's `ContentReview`. In a
//! running controller, the HTTPFetcher stage runs them in the background.

mod body;
mod client;
mod first_fetch;
mod retry_after;
mod sources;
mod update;

pub use first_fetch::FirstFetches;
pub use sources::HttpSources;
pub use update::{FetchOutcome, MAX_URLS, NewContent, Response, Update};
