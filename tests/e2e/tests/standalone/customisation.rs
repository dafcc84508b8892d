//! A user's snippets and settings have their documented effect, or the configuration is rejected. None opens a route.

mod hooks;
mod load_gate;
mod names;
pub(crate) mod site;
