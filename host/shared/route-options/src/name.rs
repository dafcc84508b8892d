//! The names of the options, and their properties.

use crate::{
    AccessProperty, Form, Inheritance, NativeKey, NeutralValue, OptionEffect, OptionScope, Syntax, UrlUse,
    declarations::syntaxes, key_name,
};

/// Each property has its own function, so that a plugin links only those that it calls.
macro_rules! option_names {
    ($(
        $variant:ident $(($field:ident: $type:ty))? = $name:literal {
            access: $access:ident,
            scope: $scope:ident $(($replacement:literal))?,
            effect: $effect:ident,
            url: $url:ident,
            neutral: $neutral:ident $(($value:literal))?,
            needs: [$($needed:ident),*],
            $(inheritance: $inheritance:ident $(($other:ident))?,)?
            key: $key:expr,
        }
    )*) => {
        /// A declared option. A table may set others, such as the parameters of a controller.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum OptionName {
            $($variant,)*
        }

        impl OptionName {
            /// The options in the order of their declarations.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the option with a name such as `allow-list`.
            pub fn find(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }

            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            pub const fn access(self) -> AccessProperty {
                match self {
                    $(Self::$variant => AccessProperty::$access,)*
                }
            }

            pub const fn scope(self) -> OptionScope {
                match self {
                    $(Self::$variant => OptionScope::$scope $(($replacement))?,)*
                }
            }

            pub const fn effect(self) -> OptionEffect {
                match self {
                    $(Self::$variant => OptionEffect::$effect,)*
                }
            }

            pub const fn url_use(self) -> UrlUse {
                match self {
                    $(Self::$variant => UrlUse::$url,)*
                }
            }

            pub const fn neutral(self) -> NeutralValue {
                match self {
                    $(Self::$variant => NeutralValue::$neutral $(($value))?,)*
                }
            }

            /// Returns the options of which one must be set for this one to have an effect. Most need none.
            pub const fn needs(self) -> &'static [Self] {
                match self {
                    $(Self::$variant => &[$(Self::$needed),*],)*
                }
            }

            pub const fn inheritance(self) -> Inheritance {
                match self {
                    $($(Self::$variant => Inheritance::$inheritance $((Self::$other))?,)?)*
                    _ => Inheritance::Replaceable,
                }
            }

            /// Returns the `haptic.rs/` annotation and field, or `None` if only other controllers' keys set the option.
            pub const fn native_key(self) -> Option<NativeKey> {
                match self {
                    $(Self::$variant => $key,)*
                }
            }
        }

        $(const _: () = {
            $(assert!(is_field_for(stringify!($field), $name), concat!("name the field of ", $name, " after it"));)?
            assert!(!OptionName::$variant.fails_open(), concat!("add `.closes_if_invalid()` to the key of ", $name));
        };)*
    };
}

crate::with_options!(option_names);

impl OptionName {
    /// Returns the option that a field of a RoutePolicy sets.
    pub fn from_field(field: &str) -> Option<Self> {
        let name = key_name(field);
        Self::ALL
            .iter()
            .copied()
            .find(|option| option.native_key().is_some() && option.key_name() == name)
    }

    /// Returns the name of the native key, without its prefix.
    pub fn key_name(self) -> &'static str {
        self.native_key().and_then(|key| key.name).unwrap_or(self.as_str())
    }

    /// Returns whether an invalid value would remove a restriction and leave the routes open.
    const fn fails_open(self) -> bool {
        matches!(self.access(), AccessProperty::Restriction | AccessProperty::Switch)
            && matches!(self.native_key(), Some(NativeKey { access: false, .. }))
    }
}

/// Returns whether `field` is `name` with `_` for `-`.
const fn is_field_for(field: &str, name: &str) -> bool {
    let mut field = field.as_bytes();
    let mut name = name.as_bytes();
    while let ([own, own_rest @ ..], [other, other_rest @ ..]) = (field, name) {
        if *own != *other && (*own != b'_' || *other != b'-') {
            return false;
        }
        field = own_rest;
        name = other_rest;
    }
    field.is_empty() && name.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::field_name;

    #[test]
    fn each_option_is_found_by_its_name_and_by_its_field() {
        for &option in OptionName::ALL {
            assert_eq!(OptionName::find(option.as_str()), Some(option));
            assert_eq!(
                OptionName::from_field(&field_name(option.key_name())),
                option.native_key().map(|_| option)
            );
        }
    }

    #[test]
    fn a_key_that_closes_routes_has_a_role_in_access_control() {
        // An invalid origin closes a route, but CORS denies no client.
        for option in OptionName::ALL
            .iter()
            .filter(|option| option.needs() != [OptionName::Cors])
        {
            let closes = option.native_key().is_some_and(|key| key.access);
            assert!(
                !closes || option.access().role().is_some(),
                "set `access` for {option:?}"
            );
        }
    }
}
