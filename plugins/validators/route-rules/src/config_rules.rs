//! The rules for the elements of haproxy.cfg.

use std::{collections::BTreeMap, fmt::Display};

use haptic_plugin_sdk::{HaproxyConfig, PluginError, Position, RenderedOutput, Report, haproxy::Section};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    elements::{bind_fields, section_variants, server_fields},
    expression::Compiler,
    projection::{Projection, project},
    rule::{Rule, RuleSource},
    schema::{Input, Schema},
    scope::{Interpreter, Scope},
    types::Type,
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct ConfigRuleConfig {
    pub(crate) name: String,
    #[serde(rename = "for")]
    elements: Elements,
    expression: String,
    message: Option<String>,
    message_expression: Option<String>,
}

/// The elements that a rule applies to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Elements {
    Sections,
    Frontends,
    Backends,
    Binds,
    Servers,
}

pub(crate) struct ConfigRule {
    elements: Elements,
    rule: Rule,
}

pub(crate) struct ConfigRuleSet(Vec<RuleGroup>);

/// The rules for the same elements.
struct RuleGroup {
    elements: Elements,
    rules: Vec<Rule>,
    projected: Type,
}

/// The state of a group's rules while a file is read.
struct Inspection<'a> {
    group: &'a RuleGroup,
    interpreter: &'a Interpreter,
    /// The fields of the last element that complied. Its neighbours often differ only in fields that no rule reads.
    last_compliant: Vec<Value>,
}

// === impl ConfigRule ===

impl ConfigRule {
    pub(crate) fn compile(config: ConfigRuleConfig, compiler: &Compiler<'_>) -> Result<Self, String> {
        let source = RuleSource {
            name: config.name,
            expression: config.expression,
            message: config.message,
            message_expression: config.message_expression,
        };
        Ok(Self {
            elements: config.elements,
            rule: Rule::compile(source, &[config.elements.input()], compiler)?,
        })
    }
}

// === impl Elements ===

impl Elements {
    fn input(self) -> Input {
        match self {
            Self::Sections => Input::Section,
            Self::Frontends => Input::Frontend,
            Self::Backends => Input::Backend,
            Self::Binds => Input::Bind,
            Self::Servers => Input::Server,
        }
    }
}

// === impl ConfigRuleSet ===

impl ConfigRuleSet {
    pub(crate) fn new(rules: Vec<ConfigRule>, schema: &Schema) -> Self {
        let mut by_elements: BTreeMap<Elements, Vec<Rule>> = BTreeMap::new();
        for ConfigRule { elements, rule } in rules {
            by_elements.entry(elements).or_default().push(rule);
        }

        let mut groups = Vec::new();
        for (elements, rules) in by_elements {
            let expressions = rules.iter().flat_map(Rule::expressions);
            let keys = expressions
                .flat_map(|expression| &expression.usage.keys)
                .cloned()
                .collect();
            groups.push(RuleGroup {
                elements,
                projected: project(schema.type_of(elements.input()), &keys),
                rules,
            });
        }
        Self(groups)
    }

    pub(crate) fn validate(
        &self,
        request: &RenderedOutput,
        interpreter: &Interpreter,
        report: &mut Report,
    ) -> Result<(), PluginError> {
        // Reading haproxy.cfg makes the cost of a change follow the size of the installation.
        if self.0.is_empty() {
            return Ok(());
        }

        let config = HaproxyConfig::of(request);
        for group in &self.0 {
            let mut inspection = Inspection {
                group,
                interpreter,
                last_compliant: Vec::new(),
            };
            for section in config.sections() {
                inspection.check_section(section, report)?;
            }
        }
        Ok(())
    }
}

// === impl Inspection ===

impl Inspection<'_> {
    fn check_section(&mut self, section: Section<'_>, report: &mut Report) -> Result<(), PluginError> {
        let projection = Projection(&self.group.projected);
        match self.group.elements {
            Elements::Frontends if !section.kind().is_frontend() => {}
            Elements::Backends if !section.kind().is_backend() => {}
            Elements::Sections | Elements::Frontends | Elements::Backends => {
                self.check(
                    &section,
                    section.position(),
                    section_variants(section, projection)?,
                    report,
                );
            }
            Elements::Binds => {
                for binds in section.binds()?.chunk_by(|first, second| first.line == second.line) {
                    let variants = binds.iter().map(|bind| bind_fields(bind, projection));
                    self.check(&binds[0], binds[0].position(), variants.collect(), report);
                }
            }
            Elements::Servers => {
                for servers in section.servers()?.chunk_by(|first, second| first.line == second.line) {
                    let variants = servers.iter().map(|server| server_fields(server, projection));
                    self.check(&servers[0], servers[0].position(), variants.collect(), report);
                }
            }
        }
        Ok(())
    }

    /// Reports each rule that any variant of one element violates.
    fn check(&mut self, element: &dyn Display, position: Position, variants: Vec<Value>, report: &mut Report) {
        if variants == self.last_compliant {
            return;
        }

        let earlier_errors = report.errors().len();
        let mut scopes: Vec<_> = variants.iter().map(|fields| self.scope(fields)).collect();
        for rule in &self.group.rules {
            if let Some(message) = scopes.iter_mut().find_map(|scope| rule.violation(element, scope)) {
                report.violation(position.clone(), &rule.name, message);
            }
        }
        drop(scopes);

        if report.errors().len() == earlier_errors {
            self.last_compliant = variants;
        }
    }

    fn scope<'a>(&'a self, fields: &'a Value) -> Scope<'a> {
        let mut scope = Scope::new(self.interpreter);
        scope.set_input(
            self.group.elements.input(),
            Projection(&self.group.projected).convert(fields),
        );
        scope
    }
}
