//! Lists the templates that a user has written, before any of them is merged with the bundled ones.

use haptic_api::{HAProxyTemplateConfigSpec, yaml::Step};
use haptic_render::usage::Usage;
use haptic_store::RawObject;

use crate::copies::LoadedLibrary;

pub(crate) struct OwnTemplate<'a> {
    pub(crate) raw: &'a RawObject,
    pub(crate) kind: TemplateKind,
    /// Empty for the main template.
    pub(crate) name: &'a str,
    pub(crate) text: &'a str,
    pub(crate) usage: Usage<'a>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TemplateKind {
    Main,
    Snippet,
    Map,
    File,
    Certificate,
    CrtList,
}

/// Returns the kind, name and text of each template in the `spec` of a library or a configuration.
macro_rules! templates_in {
    ($spec:expr) => {
        $spec
            .haproxy_config
            .iter()
            .map(|main| (TemplateKind::Main, "", &*main.template))
            .chain(
                $spec
                    .template_snippets
                    .iter()
                    .map(|(name, own)| (TemplateKind::Snippet, &**name, &*own.template)),
            )
            .chain(
                $spec
                    .maps
                    .iter()
                    .map(|(name, own)| (TemplateKind::Map, &**name, &*own.template)),
            )
            .chain(
                $spec
                    .files
                    .iter()
                    .map(|(name, own)| (TemplateKind::File, &**name, &*own.template)),
            )
            .chain(
                $spec
                    .ssl_certificates
                    .iter()
                    .map(|(name, own)| (TemplateKind::Certificate, &**name, &*own.template)),
            )
            .chain(
                $spec
                    .crt_lists
                    .iter()
                    .map(|(name, own)| (TemplateKind::CrtList, &**name, &*own.template)),
            )
    };
}

/// Returns the templates of the user's libraries and of the configuration.
pub(crate) fn list<'a>(
    libraries: &'a [LoadedLibrary],
    config: &'a RawObject,
    spec: &'a HAProxyTemplateConfigSpec,
) -> Vec<OwnTemplate<'a>> {
    let mut templates = Vec::new();
    for library in libraries.iter().filter(|library| library.original.is_none()) {
        templates.extend(templates_in!(library.spec).map(|template| OwnTemplate::new(&library.raw, template)));
    }
    templates.extend(templates_in!(spec).map(|template| OwnTemplate::new(config, template)));
    templates
}

impl<'a> OwnTemplate<'a> {
    fn new(raw: &'a RawObject, (kind, name, text): (TemplateKind, &'a str, &'a str)) -> Self {
        Self {
            raw,
            kind,
            name,
            text,
            usage: Usage::scan(text),
        }
    }

    /// Returns the path of the template in its object.
    pub(crate) fn path(&self) -> Vec<Step> {
        let fields: &[&str] = match self.kind {
            TemplateKind::Main => &["spec", "haproxyConfig"],
            TemplateKind::Snippet => &["spec", "templateSnippets", self.name],
            TemplateKind::Map => &["spec", "maps", self.name],
            TemplateKind::File => &["spec", "files", self.name],
            TemplateKind::Certificate => &["spec", "sslCertificates", self.name],
            TemplateKind::CrtList => &["spec", "crtLists", self.name],
        };
        fields.iter().map(|field| Step::Field((*field).to_owned())).collect()
    }

    /// Returns the hook that renders this template, if it is a snippet in one.
    pub(crate) fn hook(&self) -> Option<&'a str> {
        let (hook, _) = self
            .name
            .split_once('/')
            .filter(|_| self.kind == TemplateKind::Snippet)?;
        Some(hook)
    }
}
