//! Scope tracking for local variables, labels and enclosing blocks.

use std::collections::{BTreeMap, BTreeSet};

use crate::token::{SourceLocation, SyntaxError};

/// Lua's limit on local variables per function.
const MAX_LOCALS: usize = 200;

/// Whether a local variable can be reassigned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Local {
    Variable,
    /// Declared `<const>` or `<close>`.
    Constant,
}

/// The construct that a block belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockKind {
    Plain,
    Loop,
    Function { variadic: bool },
}

/// All blocks that enclose the current statement.
#[derive(Default)]
pub(crate) struct Scopes<'a> {
    /// The visible declarations of each name, innermost last.
    locals: BTreeMap<&'a [u8], Vec<Local>>,
    /// The visible names in declaration order.
    declared: Vec<&'a [u8]>,
    blocks: Vec<Block<'a>>,
}

struct Block<'a> {
    /// The number of declared names when the block began.
    start: usize,
    /// The number of declared names when the enclosing function began.
    function_start: usize,
    in_loop: bool,
    variadic: bool,
    /// 0 at the top level of the file.
    function_depth: usize,
    is_function: bool,
    labels: BTreeSet<&'a [u8]>,
    /// Unresolved `goto` statements.
    jumps: Vec<(&'a [u8], SourceLocation)>,
}

// === impl Scopes ===

impl<'a> Scopes<'a> {
    pub(crate) fn open(&mut self, body: BlockKind) {
        let start = self.declared.len();
        let outer = self.blocks.last();
        let is_function = matches!(body, BlockKind::Function { .. });
        let block = match (body, outer) {
            (BlockKind::Function { variadic }, outer) => Block {
                start,
                function_start: start,
                in_loop: false,
                variadic,
                function_depth: outer.map_or(0, |outer| outer.function_depth + 1),
                is_function,
                labels: BTreeSet::new(),
                jumps: Vec::new(),
            },
            (body, outer) => {
                let outer = outer.expect("every block is inside a function");
                Block {
                    start,
                    function_start: outer.function_start,
                    in_loop: outer.in_loop || body == BlockKind::Loop,
                    variadic: outer.variadic,
                    function_depth: outer.function_depth,
                    is_function,
                    labels: BTreeSet::new(),
                    jumps: Vec::new(),
                }
            }
        };
        self.blocks.push(block);
    }

    /// Closes the innermost block. Its names go out of scope, and its unresolved jumps move to the enclosing block.
    pub(crate) fn close(&mut self) -> Result<(), SyntaxError> {
        let block = self.blocks.pop().expect("a block is open");
        for name in self.declared.drain(block.start..) {
            if let Some(stack) = self.locals.get_mut(name) {
                stack.pop();
            }
        }
        let mut open = block
            .jumps
            .into_iter()
            .filter(|(label, _)| !block.labels.contains(label));
        if !block.is_function {
            self.blocks
                .last_mut()
                .expect("a block that is not a function has a parent")
                .jumps
                .extend(open);
            return Ok(());
        }
        let Some((label, location)) = open.next() else {
            return Ok(());
        };
        let message = format!("no visible label `{}` for `goto`", String::from_utf8_lossy(label));
        Err(SyntaxError { location, message })
    }

    pub(crate) fn declare(
        &mut self,
        name: &'a [u8],
        local: Local,
        location: SourceLocation,
    ) -> Result<(), SyntaxError> {
        let block = self.blocks.last().expect("a block is open");
        if self.declared.len() - block.function_start >= MAX_LOCALS {
            let message = format!("the function has more than {MAX_LOCALS} local variables; move some into a table");
            return Err(SyntaxError { location, message });
        }
        self.declared.push(name);
        self.locals.entry(name).or_default().push(local);
        Ok(())
    }

    /// Resolves a name to a local variable. Returns `None` for a global.
    pub(crate) fn local(&self, name: &[u8]) -> Option<Local> {
        self.locals.get(name).and_then(|stack| stack.last().copied())
    }

    pub(crate) fn label(&mut self, name: &'a [u8], location: SourceLocation) -> Result<(), SyntaxError> {
        let duplicate = self
            .blocks
            .iter()
            .rev()
            .scan(false, |past, block| {
                let here = !*past;
                *past |= block.is_function;
                here.then_some(block)
            })
            .any(|block| block.labels.contains(name));
        if duplicate {
            let message = format!("the label `{}` is already defined", String::from_utf8_lossy(name));
            return Err(SyntaxError { location, message });
        }
        self.innermost().labels.insert(name);
        Ok(())
    }

    pub(crate) fn jump(&mut self, name: &'a [u8], location: SourceLocation) {
        self.innermost().jumps.push((name, location));
    }

    pub(crate) fn in_loop(&self) -> bool {
        self.blocks.last().is_some_and(|block| block.in_loop)
    }

    /// Returns whether `...` is allowed here.
    pub(crate) fn is_variadic(&self) -> bool {
        self.blocks.last().is_some_and(|block| block.variadic)
    }

    /// Returns whether the current statement is inside a function, and so presumably runs after the file is loaded.
    pub(crate) fn in_function(&self) -> bool {
        self.blocks.last().is_some_and(|block| block.function_depth > 0)
    }

    fn innermost(&mut self) -> &mut Block<'a> {
        self.blocks.last_mut().expect("a block is open")
    }
}
