//! Reads the `spec` of a platform policy as that of a RoutePolicy in haptic's namespace.

use serde_json::Value;

use super::{POLICIES, ParsedPolicy, RESTRICTS_ACCESS, qualify_backend_secrets};
use crate::{
    alternatives::{Notation, satisfy},
    checks::CheckOwner,
    dependencies::{self, Dependent},
    options::Options,
    platform,
    translation::{Reason, Result, Translation},
};

impl ParsedPolicy {
    /// Returns the options, or the messages of the errors.
    pub(crate) fn parse_for_platform(
        translation: &mut Translation,
        spec: &Value,
    ) -> Result<std::result::Result<Options, String>> {
        let namespace = translation.own_namespace()?;
        let (parsed, findings) = translation.with_findings(|translation| Self::parse(translation, &namespace, spec));
        let mut parsed = parsed?;

        let errors = findings
            .into_iter()
            .filter(|finding| finding.reason != Reason::IgnoredAnnotation);
        let messages: Vec<_> = errors.map(|finding| finding.message).collect();
        if parsed.is_closed || !messages.is_empty() {
            return Ok(Err(messages.join("; ")));
        }

        qualify_backend_secrets(&mut parsed.options, &namespace);
        Ok(Ok(parsed.options))
    }

    /// Resolves the references and emits the policy. Returns whether it can be enforced.
    pub(crate) fn publish_for_platform(
        translation: &mut Translation,
        name: &str,
        options: Options,
        is_enforced: bool,
    ) -> Result<bool> {
        let namespace = translation.own_namespace()?;
        let mut parsed = Self {
            options,
            enforced: is_enforced.then(|| name.to_owned()),
            ..Self::default()
        };
        parsed.resolved = parsed.resolve(translation, &namespace, CheckOwner::Platform(&namespace, name))?;
        dependencies::publish(translation, &Dependent::platform(name), parsed.resolved.dependencies());
        satisfy::report(translation, &parsed.options, Notation::Policy);

        RESTRICTS_ACCESS.emit(translation, (platform::NAMESPACE, name), &parsed.restricts());
        POLICIES.emit(translation, (platform::NAMESPACE, name), &parsed);
        Ok(!parsed.resolved.is_closed)
    }
}
