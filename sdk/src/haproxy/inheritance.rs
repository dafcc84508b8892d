//! Applies the lines of a section to what it inherits, through every branch of its conditional blocks.

use std::{cell::OnceCell, collections::BTreeMap, rc::Rc};

use super::{Directive, HaproxyConfig, Section, SectionKind};
use crate::PluginError;

/// Each conditional block can double the number of variants.
const MAX_VARIANTS: usize = 256;

/// The values that settings can have, depending on conditional blocks. Sections that change nothing share them.
pub(super) type Variants<T> = Vec<Rc<T>>;

/// Settings that a section passes on.
pub(super) trait Inherited: Clone + Default + PartialEq {
    /// Returns whether a line with this first word changes them.
    fn reads(keyword: &[u8]) -> bool;

    fn apply(&mut self, directive: &Directive<'_>);

    /// Adapts what a section has inherited, before its own lines apply.
    fn enter(_: &mut Rc<Self>, _: Section<'_>) -> Result<(), PluginError> {
        Ok(())
    }
}

/// The settings at the end of each section that passes them on, by its index. They are resolved on first use.
pub(super) struct Inheritance<T> {
    /// The kind of section that passes them on.
    source: SectionKind,
    resolved: OnceCell<BTreeMap<usize, Variants<T>>>,
}

/// An open `.if` block.
struct Block<T> {
    /// The variants that have taken no branch yet.
    remaining: Variants<T>,
    /// The variants at the ends of its earlier branches.
    finished: Variants<T>,
}

impl<T> From<SectionKind> for Inheritance<T> {
    fn from(source: SectionKind) -> Self {
        Self {
            source,
            resolved: OnceCell::new(),
        }
    }
}

impl<T: Inherited> Inheritance<T> {
    /// Returns the variants that the sections in `candidates` pass on.
    pub(super) fn passed_on(
        &self,
        config: &HaproxyConfig<'_>,
        candidates: &[Option<usize>],
    ) -> Result<Variants<T>, PluginError> {
        if let Some(resolved) = self.resolved.get() {
            return combine(resolved, candidates);
        }

        // A section inherits only from earlier ones, so one pass resolves all.
        let mut resolved = BTreeMap::new();
        for section in config.sections().filter(|section| section.kind() == self.source) {
            let inherited = combine(&resolved, &section.outline().parent)?;
            resolved.insert(section.index, walk(section, inherited, |_, _| Ok(()))?);
        }
        combine(self.resolved.get_or_init(|| resolved), candidates)
    }
}

/// Calls `visit` for each line of a section with the variants at that line, and returns those at its end.
pub(super) fn walk<'a, T: Inherited>(
    section: Section<'a>,
    mut variants: Variants<T>,
    mut visit: impl FnMut(&Directive<'a>, &[Rc<T>]) -> Result<(), PluginError>,
) -> Result<Variants<T>, PluginError> {
    for variant in &mut variants {
        T::enter(variant, section)?;
    }

    let mut blocks: Vec<Block<T>> = Vec::new();
    for directive in section.directives().skip(1) {
        match (directive.keyword(), blocks.last_mut()) {
            (b".if", _) => blocks.push(Block {
                remaining: variants.clone(),
                finished: Vec::new(),
            }),
            (b".elif", Some(block)) => {
                add_variants(&mut block.finished, &variants)?;
                variants.clone_from(&block.remaining);
            }
            (b".else", Some(block)) => {
                add_variants(&mut block.finished, &variants)?;
                variants = std::mem::take(&mut block.remaining);
            }
            (b".endif", Some(block)) => {
                block.close(&mut variants)?;
                blocks.pop();
            }
            (keyword, _) if T::reads(keyword) => {
                for variant in &mut variants {
                    Rc::make_mut(variant).apply(&directive);
                }
            }
            _ => visit(&directive, &variants)?,
        }
    }

    // A block may end in a later section.
    for block in blocks {
        block.close(&mut variants)?;
    }
    Ok(variants)
}

impl<T: PartialEq> Block<T> {
    fn close(&self, variants: &mut Variants<T>) -> Result<(), PluginError> {
        add_variants(variants, &self.finished)?;
        add_variants(variants, &self.remaining)
    }
}

fn combine<T: Inherited>(
    resolved: &BTreeMap<usize, Variants<T>>,
    candidates: &[Option<usize>],
) -> Result<Variants<T>, PluginError> {
    let mut variants = Vec::new();
    for candidate in candidates {
        match candidate.and_then(|index| resolved.get(&index)) {
            Some(passed_on) => add_variants(&mut variants, passed_on)?,
            None => add_variants(&mut variants, &[Rc::default()])?,
        }
    }
    Ok(variants)
}

/// Adds those of `more` that are new.
pub(super) fn add_variants<T: Clone + PartialEq>(variants: &mut Vec<T>, more: &[T]) -> Result<(), PluginError> {
    for variant in more {
        if !variants.contains(variant) {
            variants.push(variant.clone());
        }
    }

    if variants.len() > MAX_VARIANTS {
        return Err(PluginError::new(format!(
            "the `.if` blocks of haproxy.cfg give a section's settings more than {MAX_VARIANTS} variants; \
             join blocks that have the same condition"
        )));
    }
    Ok(())
}
