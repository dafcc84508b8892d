//! The forms of annotation values. A form is a value type with its syntax, such as a duration or a list of networks.

use serde::{Deserialize, Serialize};

macro_rules! forms {
    ($($variant:ident = $name:literal,)*) => {
        /// A form that native keys use. The setting `annotation_forms` describes each.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Form {
            $($variant,)*
        }

        impl Form {
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            fn find(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

forms! {
    Boolean = "boolean",
    Integer = "integer",
    Size = "size",
    Duration = "duration",
    Name = "name",
    Names = "names",
    Networks = "networks",
    Statuses = "statuses",
    Hosts = "hosts",
    Origins = "origins",
    Text = "text",
    Lines = "lines",
    Body = "body",
    Template = "template",
    Url = "url",
    Location = "location",
    Regex = "regex",
    Replacements = "replacements",
    Headers = "headers",
    Rates = "rates",
    Lifetimes = "lifetimes",
    Conditions = "conditions",
    Texts = "texts",
    Scopes = "scopes",
    Algorithms = "algorithms",
    Claims = "claims",
    ClaimHeaders = "claim-headers",
    IdentityHeader = "identity-header",
    Plugins = "plugins",
    Secret = "secret",
    ConfigMap = "config-map",
    ConfigMaps = "config-maps",
    Service = "service",
}

impl Form {
    /// Returns whether a field of a RoutePolicy with this form is a list.
    pub const fn is_list(self) -> bool {
        matches!(
            self,
            Self::Names
                | Self::Networks
                | Self::Statuses
                | Self::Hosts
                | Self::Origins
                | Self::Replacements
                | Self::Headers
                | Self::Rates
                | Self::Conditions
                | Self::Texts
                | Self::Scopes
                | Self::Algorithms
                | Self::Claims
                | Self::ClaimHeaders
                | Self::Plugins
        )
    }
}

/// The form of a key in any table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum FormName {
    /// The key has values or a pattern instead, or is not read.
    #[default]
    None,
    Native(Form),
    /// The form of another controller, or an unknown one.
    Foreign(String),
}

impl FormName {
    pub fn as_str(&self) -> &str {
        match self {
            Self::None => "",
            Self::Native(form) => form.as_str(),
            Self::Foreign(name) => name,
        }
    }

    pub fn native(&self) -> Option<Form> {
        match self {
            Self::Native(form) => Some(*form),
            Self::None | Self::Foreign(_) => None,
        }
    }
}

impl PartialEq<Form> for FormName {
    fn eq(&self, form: &Form) -> bool {
        self.native() == Some(*form)
    }
}

impl From<String> for FormName {
    fn from(name: String) -> Self {
        match Form::find(&name) {
            Some(form) => Self::Native(form),
            None if name.is_empty() => Self::None,
            None => Self::Foreign(name),
        }
    }
}

impl From<FormName> for String {
    fn from(form: FormName) -> Self {
        form.as_str().to_owned()
    }
}
