//! Converts Ingresses and the policies of Envoy Gateway to Gateway API objects and RoutePolicies.
//!
//! The crate reads no annotation. The plugin `routes` has turned those into options and routes, which a render returns
//! as the outline of each Ingress. The caller renders the result too, and [`Converter::compare`] compares the two
//! renders.

mod comparison;
pub mod envoy;
mod fields;
mod gateways;
mod matches;
mod objects;
mod outline;
mod probes;
mod routes;
mod rules;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::Value;

pub use self::{
    comparison::{Difference, Effects, Form},
    objects::ObjectName,
};
use self::{fields::FieldTable, gateways::Gateways, objects::Names, outline::Outline, rules::Rule};

/// An Ingress, and what its render has shown.
pub struct Ingress {
    pub name: ObjectName,
    pub created: Option<String>,
    pub annotations: BTreeMap<String, String>,
    /// `None` if the render has skipped the Ingress.
    pub outline: Option<Value>,
    /// Whether its current controller restricts access in a way that haptic does not.
    pub is_unprotected: bool,
    pub remarks: Remarks,
}

/// The installation that gets the converted objects.
pub struct Installation {
    /// The Gateway that shares the address of the Ingresses.
    pub gateway: ObjectName,
    pub gateway_class: String,
    /// The settings of the libraries, with their defaults.
    pub settings: Value,
    /// The `spec.ports` of each Service.
    pub service_ports: BTreeMap<ObjectName, Value>,
    /// The kinds and names of the objects that exist already. No converted object gets one of them.
    pub existing: BTreeSet<(String, ObjectName)>,
}

/// The objects for one Ingress or policy, or those that all of them share.
#[derive(Serialize)]
pub struct Converted {
    /// The kind and the name of the original, such as `Ingress shop/web`. It is empty for the shared objects.
    pub source: String,
    #[serde(flatten)]
    pub remarks: Remarks,
    pub objects: Vec<Value>,
}

/// What a reviewer must know about a conversion.
#[derive(Clone, Default, Serialize)]
pub struct Remarks {
    pub unconverted: BTreeSet<String>,
    pub differences: Vec<Difference>,
    /// The steps and effects that no request shows.
    pub notes: BTreeSet<String>,
}

pub struct Converter<'a> {
    installation: &'a Installation,
    /// The oldest comes first.
    sources: Vec<Source>,
}

/// An Ingress with its rules.
struct Source {
    ingress: Ingress,
    outline: Outline,
    rules: Vec<Rule>,
    /// The result of the last comparison.
    compared: Remarks,
}

/// The converted objects, and which Ingress each one comes from.
pub struct Output {
    shared: Vec<Value>,
    /// The objects of each source.
    by_source: Vec<Vec<Value>>,
    /// The sources with rules in each route, by `KIND/NAMESPACE/NAME`.
    routes: BTreeMap<String, BTreeSet<usize>>,
    /// The hosts that leave the shared Gateway, each with its own.
    own_gateways: BTreeMap<String, ObjectName>,
}

// === impl Converter ===

impl<'a> Converter<'a> {
    /// Converts the paths of each Ingress. Fails if an outline or the table of options has another format than that of
    /// the bundled libraries.
    pub fn new(mut ingresses: Vec<Ingress>, installation: &'a Installation) -> Result<Self, serde_json::Error> {
        ingresses.sort_by(|a, b| {
            (a.created.is_none(), &a.created, &a.name).cmp(&(b.created.is_none(), &b.created, &b.name))
        });
        let table = FieldTable::new(&installation.settings)?;
        let mut sources = Vec::new();
        for mut ingress in ingresses {
            let outline = ingress.outline.take().map(serde_json::from_value).transpose()?;
            if outline.is_none() {
                let remark = "the whole Ingress, which the current edition of the bundled libraries does not serve";
                ingress.remarks.unconverted.insert(remark.to_owned());
            }
            let outline = outline.unwrap_or_default();
            let rules = rules::of_ingress(&mut ingress, &outline, installation, &table);
            sources.push(Source { ingress, outline, rules, compared: Remarks::default() });
        }
        rules::overlaps::resolve(&mut sources);
        gateways::report_unlisted_hosts(&mut sources);
        Ok(Self { installation, sources })
    }

    pub fn output(&self) -> Output {
        let mut names = Names::new(self.installation, self.sources.iter().map(|source| &source.ingress.name));
        let gateways = Gateways::new(&self.sources, self.installation, &mut names);
        let mut output = gateways.output(&self.sources);
        routes::add(&self.sources, &gateways, &mut names, &mut output);
        output
    }

    /// Returns the shared objects, and then those of each Ingress by its name.
    pub fn finish(self, output: Output) -> Vec<Converted> {
        let convert = |(source, objects): (Source, Vec<Value>)| {
            let Source { ingress: Ingress { name, mut remarks, .. }, rules, compared, .. } = source;
            remarks.unconverted.extend(compared.unconverted);
            remarks.notes.extend(compared.notes);
            remarks.differences = compared.differences;
            remarks.notes.extend(rules.iter().filter_map(|Rule { host, .. }| {
                let gateway = output.own_gateways.get(host)?;
                Some(format!("{host} moves to the address of Gateway {gateway}, which validates its clients; change its DNS record"))
            }));
            Converted { source: format!("Ingress {name}"), remarks, objects }
        };
        let mut all: Vec<_> = self.sources.into_iter().zip(output.by_source).map(convert).collect();
        all.push(Converted { source: String::new(), remarks: Remarks::default(), objects: output.shared });
        all.sort_by(|a, b| a.source.cmp(&b.source));
        all
    }
}

// === impl Output ===

impl Output {
    pub fn objects(&self) -> impl Iterator<Item = &Value> {
        self.shared.iter().chain(self.by_source.iter().flatten())
    }
}

// === impl Remarks ===

impl Remarks {
    /// Returns whether everything is converted, and no request differs.
    pub fn is_exact(&self) -> bool {
        self.unconverted.is_empty() && self.differences.is_empty()
    }
}
