//! Carries the global keys of the HAProxy controllers into the chart values, and reports the protection that is lost.

use std::collections::{BTreeMap, btree_map::Entry};

use haptic_model::{Finding, Severity};

use super::{
    control_characters::is_control,
    controller::{DEFAULT_CONTROLLER_CLASS, NginxInstallation},
    findings::{LESS_PROTECTED, finding},
    haproxy::{ClassSettings, GlobalKey, HaproxyInstallations, HaproxyProduct},
    ingress::ParsedIngress,
    input::MigrationInput,
    selection::IngressSelection,
    settings::{GlobalSettings, SettingsTable},
    vocabulary::{KeyReport, NGINX, SupportClass, Vocabularies},
};

/// The global keys of each class that haptic would serve.
pub(crate) struct HaproxySettings {
    by_class: BTreeMap<Option<String>, Option<ClassSettings>>,
    /// The class of most Ingresses. `default_annotations` applies to all classes, so it holds only this one's keys.
    main: Option<String>,
}

/// The prefixes of the keys that restrict access or configure a restriction, besides those that a table marks.
const RELATED: [&str; 3] = ["auth-", "limit-", "rate-limit-"];
/// The prefixes of the keys that restrict access and cannot be default annotations.
const NOT_CARRIED: [&str; 4] = ["oauth", "cr-frontend-", "auth-tls-default-secret", "ssl-headers-prefix"];
/// The keys that match the lists above, but protect nothing.
const UNRELATED: [&str; 3] = ["auth-log-format", "auth-proxy", "ssl-passthrough"];
/// The words with which HAProxy directives may restrict access.
const RESTRICTIONS: [&str; 9] = [
    "deny",
    "reject",
    "tarpit",
    "silent-drop",
    "auth",
    "return",
    "redirect",
    "lua",
    "del-header",
];
/// The names of each restriction that an Ingress's own annotation replaces in haptic. The first name that is set wins.
/// The address lists of `haproxytech` are absent, because that library applies the default beside the annotation.
const SYNONYMS: [&[&str]; 2] = [&["allowlist-source-range", "whitelist-source-range"], &["auth-secret"]];
const NOT_READ: &str =
    "The values lack its global keys, including any access control. Select its ConfigMap with --configmap.";
const SEPARATE: &str = "move the key from default_annotations to the Ingresses of its class";

// === impl HaproxySettings ===

impl HaproxySettings {
    pub(crate) fn new(
        input: &MigrationInput,
        installations: &HaproxyInstallations,
        selection: &IngressSelection,
    ) -> anyhow::Result<Self> {
        let mut by_class = BTreeMap::new();
        for ingress in selection.ingresses.iter().chain(&selection.also_served) {
            if let Entry::Vacant(entry) = by_class.entry(ingress.class.clone()) {
                entry.insert(installations.globals(input, ingress.class.as_deref())?);
            }
        }
        let count = |class: &Option<String>| {
            selection
                .ingresses
                .iter()
                .filter(|ingress| ingress.class == *class)
                .count()
        };
        let served = by_class
            .iter()
            .filter(|(_, globals)| globals.is_some())
            .map(|(class, _)| class);
        let main = served.max_by_key(|class| count(class)).cloned().flatten();
        Ok(Self { by_class, main })
    }

    /// Returns the library for the controller of an Ingress, if an IngressClass or a workload shows which it is.
    pub(crate) fn find_library(
        &self,
        ingress: &ParsedIngress,
        selection: &IngressSelection,
        nginx: &NginxInstallation,
    ) -> Option<&'static str> {
        let is_nginx = match selection.class_controller(ingress.class.as_deref()) {
            Some(name) => name == nginx.controller_class() || name == DEFAULT_CONTROLLER_CLASS,
            None => nginx.workload.is_some() && ingress.class.as_deref() == Some(nginx.class_name()),
        };
        is_nginx
            .then_some(NGINX)
            .or_else(|| Some(self.class_globals(ingress.class.as_ref())?.product.library()))
    }

    /// Returns the global keys and the flags that apply to an Ingress.
    pub(crate) fn ingress_texts(&self, ingress: &ParsedIngress) -> BTreeMap<String, String> {
        let Some(globals) = self.class_globals(ingress.class.as_ref()) else {
            return BTreeMap::new();
        };
        globals
            .keys
            .iter()
            .map(|(name, key)| (name.clone(), key.text.clone()))
            .chain(globals.flags.clone())
            .collect()
    }

    /// Returns a flag of the main class's controller.
    pub(crate) fn flag(&self, name: &str) -> Option<&str> {
        let text = self.class_globals(self.main.as_ref())?.flags.get(name)?;
        Some(text.trim()).filter(|text| !text.is_empty())
    }

    /// Adds the main class's keys to the settings and the default annotations.
    pub(crate) fn add_to_values(
        &self,
        input: &MigrationInput,
        settings: &mut GlobalSettings,
        vocabularies: &Vocabularies,
        notes: &mut Vec<String>,
    ) {
        let Some(globals) = self.class_globals(self.main.as_ref()) else {
            if vocabularies
                .libraries()
                .iter()
                .any(|library| library.starts_with("haproxy"))
            {
                notes.push(format!(
                    "No HAProxy ingress controller was found for these classes. {NOT_READ}"
                ));
            }
            return;
        };
        if globals.config_map.is_none() {
            notes.push(format!(
                "The ConfigMap of {} was not found. {NOT_READ}",
                globals.product.library()
            ));
        }
        let table = SettingsTable::haproxy();
        for (name, key) in &globals.keys {
            let target = vocabularies.annotation_key(globals.product.library(), name);
            let is_protecting = protects(name, key, &target, vocabularies);
            // For the other controller, this key concerns the connections to backends.
            let is_listener = name == "proxy-protocol" && globals.product == HaproxyProduct::Haproxytech;
            let row = if is_listener { "proxy-protocol-sources" } else { name };
            if (!is_protecting || is_snippet(name))
                && settings.add(
                    &table,
                    row,
                    &key.text,
                    &NginxInstallation::default(),
                    input,
                    vocabularies,
                )
            {
                settings
                    .reports
                    .last_mut()
                    .expect("the key has a report")
                    .key
                    .clone_from(name);
                continue;
            }
            match (
                classify(key, &target, vocabularies),
                unsupported_reason(name, key, &target, vocabularies),
            ) {
                (_, None) => settings.add_default(name, target, &key.text, vocabularies),
                (Some(report), _)
                    if !is_protecting
                        && !matches!(report.class, SupportClass::Supported | SupportClass::Approximated) =>
                {
                    settings.reports.push(KeyReport {
                        key: name.clone(),
                        ..report
                    });
                }
                (_, reason) => {
                    settings.reports.push(KeyReport::new(
                        name,
                        SupportClass::Unsupported,
                        reason.map(str::to_owned),
                    ));
                }
            }
        }

        let mut controller = NginxInstallation::default();
        if settings.context().get("proxy_protocol_sources").is_some() {
            controller
                .settings
                .insert("use-proxy-protocol".to_owned(), "true".to_owned());
        }
        for (flag, text) in &globals.flags {
            settings.add(&table, flag, text, &controller, input, vocabularies);
        }
    }

    /// Reports the Ingresses whose global keys are not those in the values.
    pub(crate) fn findings(
        &self,
        selection: &IngressSelection,
        settings: &GlobalSettings,
        vocabularies: &Vocabularies,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        for ingress in selection.ingresses.iter().chain(&selection.also_served) {
            let own = self.class_globals(ingress.class.as_ref());
            findings.extend(
                own.into_iter()
                    .flat_map(|globals| lost_access_control(ingress, globals, settings, vocabularies)),
            );
            let Some(main) = self.class_globals(self.main.as_ref()) else {
                continue;
            };
            let is_added = |name: &&String| {
                settings
                    .default_text(&vocabularies.annotation_key(main.product.library(), name))
                    .is_some()
                    && own.is_none_or(|globals| !globals.keys.contains_key(*name))
            };
            for name in main.keys.keys().filter(is_added) {
                let message = format!("the values apply the global {name} of another class to this Ingress too");
                findings.push(finding(ingress, Severity::Warning, "GlobalSettingAdded", message).hint(SEPARATE));
            }
            for (name, key) in own.iter().flat_map(|globals| &globals.keys) {
                let target = vocabularies.annotation_key(main.product.library(), name);
                if main.keys.get(name).is_none_or(|own| own.text != key.text)
                    && !protects(name, key, &target, vocabularies)
                {
                    let message = format!("the values lack {name} of ConfigMap {}", key.config_map);
                    let lost = finding(ingress, Severity::Warning, "GlobalSettingLost", message);
                    findings.push(lost.hint("set it as an annotation of this Ingress"));
                }
            }
        }
        findings
    }

    /// Records the main class's workload and ConfigMap for the report, unless ingress-nginx was found.
    pub(crate) fn describe(&self, controller: &mut NginxInstallation) {
        if let Some(globals) = self
            .class_globals(self.main.as_ref())
            .filter(|_| !controller.is_found())
        {
            controller.workload.clone_from(&globals.workload);
            controller.config_map = globals
                .config_map
                .clone()
                .or_else(|| Some(globals.keys.values().next()?.config_map.clone()));
        }
    }

    fn class_globals(&self, class: Option<&String>) -> Option<&ClassSettings> {
        self.by_class.get(&class.cloned())?.as_ref()
    }
}

fn lost_access_control(
    ingress: &ParsedIngress,
    globals: &ClassSettings,
    settings: &GlobalSettings,
    vocabularies: &Vocabularies,
) -> Vec<Finding> {
    let library = globals.product.library();
    let lost = |message: String, hint: &str| finding(ingress, Severity::Error, LESS_PROTECTED, message).hint(hint);
    let mut findings = Vec::new();
    if let Some(name) = &globals.unread_parameters {
        let message =
            format!("the parameters of the IngressClass may restrict access, but their ConfigMap {name} was not read");
        findings.push(lost(
            message,
            "dump it too, with the controller's Deployment or DaemonSet",
        ));
    }
    for (name, key) in &globals.keys {
        let target = vocabularies.annotation_key(library, name);
        if !protects(name, key, &target, vocabularies) || settings.has_snippet(name, &key.text) {
            continue;
        }
        let applies = format!(
            "{library} applies {name} of ConfigMap {} to this Ingress",
            key.config_map
        );
        let own = |name: &str| vocabularies.annotation_text(library, name, &ingress.annotations);
        let synonyms = SYNONYMS
            .into_iter()
            .find(|names| names.contains(&name.as_str()))
            .unwrap_or_default();
        // HAProxy Ingress lets an Ingress replace a global key, and the other controller applies both.
        let is_replaceable = globals.product == HaproxyProduct::HaproxyIngress;
        if is_replaceable && own(name).is_some() || own(name) == Some(&*key.text) {
            continue;
        }
        let mut candidates = synonyms
            .iter()
            .skip_while(|other| is_replaceable && **other != name.as_str());
        if let Some(synonym) = candidates.find(|other| own(other).is_some_and(|text| text != key.text)) {
            let message = format!("{applies}. With haptic the Ingress's own {synonym} replaces it");
            findings.push(lost(
                message,
                "make the annotation at least as strict as the global key",
            ));
        } else if settings.default_text(&target).as_deref() != Some(&*key.text) {
            findings.push(lost(
                format!("{applies}. The values do not"),
                "protect the Ingress with annotations of its own",
            ));
        }
    }
    findings
}

/// Returns whether a global key restricts access, or belongs to one that does. `target` is its name as an annotation.
fn protects(name: &str, key: &GlobalKey, target: &str, vocabularies: &Vocabularies) -> bool {
    if is_snippet(name) {
        let code = key.text.lines().filter(|line| !line.trim_start().starts_with('#'));
        return code
            .flat_map(|line| line.split([' ', '\t', '.']))
            .any(|word| RESTRICTIONS.contains(&word));
    }
    let has_no_effect = UNRELATED.contains(&name)
        || (name == "ssl-headers-prefix" && key.text == "X-SSL")
        || classify_key(key, target, vocabularies) == Some(SupportClass::NoEffect);
    let is_listed = RELATED.iter().chain(&NOT_CARRIED).any(|start| name.starts_with(start));
    !has_no_effect && (is_listed || vocabularies.restricts_access(target))
}

/// Returns why a key cannot be a default annotation.
fn unsupported_reason(name: &str, key: &GlobalKey, target: &str, vocabularies: &Vocabularies) -> Option<&'static str> {
    if NOT_CARRIED.iter().any(|start| name.starts_with(start))
        || !matches!(
            classify_key(key, target, vocabularies),
            Some(SupportClass::Supported | SupportClass::Approximated)
        )
    {
        Some("haptic has no default for it. `haptic docs reference/annotations` lists the keys for each Ingress.")
    } else if key
        .text
        .contains(|character| is_control(character) && character != '\n')
    {
        Some("The value has a control character.")
    } else if (name.ends_with("-secret") || ["server-ca", "server-crt"].contains(&name)) && !key.text.contains('/') {
        Some("A default annotation needs the Secret as NAMESPACE/NAME.")
    } else {
        None
    }
}

fn classify_key(key: &GlobalKey, target: &str, vocabularies: &Vocabularies) -> Option<SupportClass> {
    classify(key, target, vocabularies).map(|report| report.class)
}

fn classify(key: &GlobalKey, target: &str, vocabularies: &Vocabularies) -> Option<KeyReport> {
    vocabularies.classify(target, &[(target.to_owned(), key.text.clone())].into())
}

fn is_snippet(name: &str) -> bool {
    name.starts_with("config-") || name.ends_with("-config-snippet")
}
