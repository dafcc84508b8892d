//! The inputs that expressions can read, with their types.

mod config;
mod route;

use crate::types::Type;

/// A name that stands for the route or element under review.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Input {
    Route,
    HostOwner,
    Server,
    Bind,
    Backend,
    Frontend,
    Section,
    Directive,
    /// The `global` sections, which every config rule can read.
    Global,
}

pub(crate) struct Schema {
    route: Type,
    owner: Type,
    server: Type,
    bind: Type,
    section: Type,
    directive: Type,
    global: Type,
}

// === impl Input ===

impl Input {
    pub(crate) const ALL: [Self; 9] = [
        Self::Route,
        Self::HostOwner,
        Self::Server,
        Self::Bind,
        Self::Backend,
        Self::Frontend,
        Self::Section,
        Self::Directive,
        Self::Global,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Route => "route",
            Self::HostOwner => "hostOwner",
            Self::Server => "server",
            Self::Bind => "bind",
            Self::Backend => "backend",
            Self::Frontend => "frontend",
            Self::Section => "section",
            Self::Directive => "directive",
            Self::Global => "global",
        }
    }

    /// Returns the names of `inputs` for a message.
    pub(crate) fn describe(inputs: &[Self]) -> String {
        let names: Vec<_> = inputs.iter().map(|input| format!("`{}`", input.name())).collect();
        names.join(" or ")
    }
}

// === impl Schema ===

impl Schema {
    pub(crate) fn new() -> Self {
        let owner = route::owner();
        let server = config::server();
        let bind = config::bind();
        Self {
            route: route::route(&owner),
            section: config::section(&server, &bind),
            directive: config::directive(),
            global: config::global(),
            owner,
            server,
            bind,
        }
    }

    pub(crate) fn type_of(&self, input: Input) -> &Type {
        match input {
            Input::Route => &self.route,
            Input::HostOwner => &self.owner,
            Input::Server => &self.server,
            Input::Bind => &self.bind,
            Input::Backend | Input::Frontend | Input::Section => &self.section,
            Input::Directive => &self.directive,
            Input::Global => &self.global,
        }
    }
}
