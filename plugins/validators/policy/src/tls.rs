//! The minimum TLS version rule.

use std::collections::BTreeMap;

use common::Findings;
use haptic_plugin_sdk::{
    File, HaproxyConfig, PluginError, Position,
    haproxy::{Bind, Section, SectionKind, TlsBounds, TlsVersion},
};

/// The state of the rule while a file is read.
struct TlsInspection<'a> {
    minimum: TlsVersion,
    file: &'a File,
    /// Each crt-list, with the line of the first `bind` that references it.
    lists: BTreeMap<String, u32>,
    findings: &'a mut Findings,
}

/// Reports each word that sets a version older than `minimum`, and each listener that accepts one by default.
pub(crate) fn check(
    config: &HaproxyConfig<'_>,
    file: &File,
    minimum: TlsVersion,
    findings: &mut Findings,
) -> Result<(), PluginError> {
    let mut inspection = TlsInspection {
        minimum,
        file,
        lists: BTreeMap::new(),
        findings,
    };

    for section in config
        .sections()
        .filter(|section| section.kind() != SectionKind::Backend)
    {
        for variants in section.binds()?.chunk_by(|first, second| first.line == second.line) {
            inspection.check_bind(variants);
        }
        inspection.check_other_lines(section);
    }

    for (name, line) in std::mem::take(&mut inspection.lists) {
        let Some(list) = config.crt_list(&name) else { continue };
        let remark = format!("; line {line} of haproxy.cfg loads this list");
        for bounds in &list.tls_bounds {
            inspection.check_bounds(*bounds, &list.path, &remark);
        }
    }
    Ok(())
}

impl TlsInspection<'_> {
    /// Checks the variants of one `bind` line.
    fn check_bind(&mut self, variants: &[Bind<'_>]) {
        let bind = &variants[0];
        if bind.is_quic() || !variants.iter().any(|bind| bind.options.has("ssl")) {
            return;
        }

        for option in bind.options.iter().filter(|option| option.name == "crt-list") {
            self.lists.entry(option.value.clone()).or_insert(bind.line);
        }
        self.check_bounds(bind.own_options.tls_bounds(), self.file.path(), "");

        let mut unknown = variants.iter().flat_map(Bind::unknown);
        if let Some(unknown) = unknown.find(|unknown| unknown.affects("ssl-min-ver") || unknown.affects("ssl-max-ver"))
        {
            let message = format!("the TLS versions of this listener cannot be checked, because {unknown}");
            self.findings.error(bind.position(), message);
        }

        // An explicit version is reported where it is set.
        let implicit = variants
            .iter()
            .filter(|bind| bind.options.tls_bounds().minimum.is_none());
        if let Some(oldest) = implicit.filter_map(Bind::default_min_tls_version).min()
            && (TlsVersion::Tls12..self.minimum).contains(&oldest)
        {
            let minimum = self.minimum;
            let message = format!(
                "this listener accepts {oldest} and later, but the minimum allowed version is {minimum}; \
                 set `ssl-min-ver {minimum}` here or in `ssl-default-bind-options`"
            );
            self.findings.error(bind.position(), message);
        }
    }

    fn check_other_lines(&mut self, section: Section<'_>) {
        for directive in section.directives() {
            if matches!(
                directive.keyword(),
                b"ssl-default-bind-options" | b"default-bind" | b"ssl-f-use"
            ) {
                self.check_bounds(directive.options().tls_bounds(), self.file.path(), "");
            }
        }
    }

    fn check_bounds(&mut self, bounds: TlsBounds, path: &str, remark: &str) {
        let minimum = self.minimum;
        // One word such as `force-tlsv11` sets both bounds.
        let maximum = bounds.maximum.filter(|_| bounds.maximum != bounds.minimum);

        for bound in bounds.minimum.into_iter().chain(maximum) {
            if let Some(version) = bound.version.filter(|version| *version < minimum) {
                let message = format!(
                    "{version} is older than the minimum allowed version, {minimum}; set `ssl-min-ver {minimum}`{remark}"
                );
                self.findings
                    .error(Position::at(path, bound.line, bound.column), message);
            }
        }
    }
}
