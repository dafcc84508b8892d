//! The options that are inherited, replaced or removed together.

use crate::OptionName;

/// The options of one feature. An option's name prefix decides its group, because a table may set options that are not
/// declared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionGroup {
    /// `auth-url` and its parameters.
    ExternalAuth,
    /// `client-ca-secret` and its parameters.
    ClientCertificate,
}

impl OptionGroup {
    pub fn contains(self, option: &str) -> bool {
        match self {
            Self::ExternalAuth => option.starts_with("auth-"),
            Self::ClientCertificate => {
                option.starts_with("client-") && option != OptionName::ClientAddressHeader.as_str()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An unrelated option with the prefix of a group would be removed with that group.
    #[test]
    fn a_group_has_exactly_the_options_that_are_declared_together() {
        let position = |option| {
            OptionName::ALL
                .iter()
                .position(|other| *other == option)
                .expect("ALL is complete")
        };
        for (group, first, last) in [
            (OptionGroup::ExternalAuth, OptionName::AuthUrl, OptionName::AuthBlock),
            (
                OptionGroup::ClientCertificate,
                OptionName::ClientCaSecret,
                OptionName::ClientPassCertificate,
            ),
        ] {
            let members: Vec<_> = OptionName::ALL
                .iter()
                .copied()
                .filter(|option| group.contains(option.as_str()))
                .collect();
            assert_eq!(members, OptionName::ALL[position(first)..=position(last)]);
        }
    }
}
