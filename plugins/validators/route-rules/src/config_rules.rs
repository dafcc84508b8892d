//! The rules for the elements of haproxy.cfg.

use std::{collections::BTreeMap, fmt::Display};

use haptic_plugin_sdk::{
    HaproxyConfig, PluginError, Position, RenderedOutput, Report,
    haproxy::{EffectiveLine, Section, SectionKind},
};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use crate::{
    elements::{bind_fields, directive_fields, inherited_fields, section_variants, server_fields},
    expression::Compiler,
    projection::{Projection, project},
    rule::{Rule, RuleSource},
    schema::{Input, Schema},
    scope::{Interpreter, Scope},
    types::Type,
    unknown::{self, HiddenFields},
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct ConfigRuleConfig {
    /// The name that modes and exceptions refer to.
    pub(crate) name: String,
    /// The elements that the rule applies to.
    #[serde(rename = "for")]
    elements: Elements,
    /// An expression in CEL that is true for an element that complies.
    expression: String,
    /// The text that follows the element in a finding.
    message: Option<String>,
    /// An expression in CEL that computes that text.
    message_expression: Option<String>,
}

/// The elements that a rule applies to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Elements {
    Sections,
    Frontends,
    Backends,
    Binds,
    Servers,
    Directives,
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
    /// `None` unless a rule reads `global`.
    projected_global: Option<Type>,
}

/// The state of a group's rules while a file is read.
struct Inspection<'a> {
    group: &'a RuleGroup,
    interpreter: &'a Interpreter,
    /// The fields of each variant of `global`.
    globals: Vec<Value>,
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
            rule: Rule::compile(source, &[config.elements.input(), Input::Global], compiler)?,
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
            Self::Directives => Input::Directive,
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
            let reads_global = rules
                .iter()
                .flat_map(Rule::expressions)
                .any(|expression| expression.usage.inputs.contains(&Input::Global));

            groups.push(RuleGroup {
                projected_global: reads_global.then(|| project(schema.type_of(Input::Global), &keys)),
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
                globals: group.globals(&config)?,
                last_compliant: Vec::new(),
            };
            for section in config.sections() {
                inspection.check_section(section, report)?;
            }
        }
        Ok(())
    }
}

// === impl RuleGroup ===

impl RuleGroup {
    /// Returns at least one variant.
    fn globals(&self, config: &HaproxyConfig<'_>) -> Result<Vec<Value>, PluginError> {
        let Some(projected) = &self.projected_global else {
            return Ok(vec![Value::Null]);
        };
        let mut sections = config
            .sections()
            .filter(|section| section.kind() == SectionKind::Global);
        let unknown_lines = sections.find_map(Section::unknown);

        let mut variants = Vec::new();
        for variant in config.global()? {
            let mut fields = inherited_fields(&variant, Projection(projected));
            if let Some(unknown_lines) = unknown_lines {
                unknown::mark(&mut fields, "directives", unknown_lines);
            }
            variants.push(fields.into());
        }
        Ok(variants)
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
            Elements::Directives => self.check_directives(section, report),
        }
        Ok(())
    }

    fn check_directives(&mut self, section: Section<'_>, report: &mut Report) {
        let lines = section.directives().skip(1);
        for directive in lines.filter(|directive| !directive.keyword().starts_with(b".")) {
            let line = EffectiveLine::new(&directive, section.kind());
            let fields = directive_fields(section, &line, Projection(&self.group.projected));

            // The arguments may be credentials.
            let element = format_args!("`{}` in {section}", line.words[0].escape_debug());
            let position = section.position_at(line.line, line.column);
            self.check(&element, position, vec![fields], report);
        }
    }

    /// Reports each rule that any variant of one element violates.
    fn check(&mut self, element: &dyn Display, position: Position, mut variants: Vec<Value>, report: &mut Report) {
        // The variants of a bind differ in the options of thousands of certificates, which few rules read.
        variants.dedup();
        if variants == self.last_compliant {
            return;
        }

        let earlier_errors = report.errors().len();
        for rule in &self.group.rules {
            let mut combinations = variants
                .iter()
                .flat_map(|fields| self.globals.iter().map(move |global| (fields, global)));
            if let Some(message) =
                combinations.find_map(|(fields, global)| self.violation(rule, element, fields, global))
            {
                report.violation(position.clone(), &rule.name, message);
            }
        }

        if report.errors().len() == earlier_errors {
            self.last_compliant = variants;
        }
    }

    fn violation(&self, rule: &Rule, element: &dyn Display, fields: &Value, global: &Value) -> Option<String> {
        if !unknown::has_any(fields) && !unknown::has_any(global) {
            return rule.violation(element, &mut self.scope(fields, global));
        }

        let mut known = [fields.clone(), global.clone()];
        let mut hidden = HiddenFields::default();
        for value in &mut known {
            hidden.hide(value, &rule.expression.usage);
        }

        let mut scope = self.scope(&known[0], &known[1]);
        match hidden.reason {
            Some(reason) if hidden.is_tested || rule.evaluate(&mut scope).is_err() => {
                Some(rule.undecided(element, &reason))
            }
            _ => rule.violation(element, &mut scope),
        }
    }

    fn scope<'a>(&'a self, fields: &'a Value, global: &'a Value) -> Scope<'a> {
        let mut scope = Scope::new(self.interpreter);
        scope.set_input(
            self.group.elements.input(),
            Projection(&self.group.projected).convert(fields),
        );
        if let Some(projected) = &self.group.projected_global {
            scope.set_input(Input::Global, Projection(projected).convert(global));
        }
        scope
    }
}
