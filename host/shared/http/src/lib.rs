//! The settings that haptic's HTTP clients and servers share.

mod client;
mod server;

pub use self::{
    client::client_builder,
    server::{ConnectionReuse, ServerSettings},
};
