//! Static limits on the cost of compiling a module.
//!
//! Compilation cannot be interrupted and runs on untrusted bytes. Its time and memory are mostly proportional to the
//! module size, which [`crate::MAX_MODULE_BYTES`] limits. This module limits the costs that are not:
//!
//! - The compiler merges every live local at every block, once per incoming edge (a "join"). A function of a few
//!   kilobytes can require millions of joins.
//! - A two-byte call can return a thousand values, and an empty function costs as much as a page of code.
//! - Each function that one nested component passes to another is compiled into an adapter, whose size depends on the
//!   function's type and not on its code. See [`adapters`].
//!
//! The limits are several times the needs of the largest legitimate modules, JavaScript and Python with their
//! interpreters: 20,000 functions, the largest of 430 KB, 520,000 joins in one function and ten million in total. They
//! are only estimates, so a crafted module can still take most of a minute. The cost of values that stay on the operand
//! stack across many blocks is not limited.

use thiserror::Error;
use wasmparser::{
    BinaryReaderError, BlockType, CompositeInnerType, FunctionBody, Operator, Parser, Payload, RecGroup,
    TypeSectionReader,
};

use self::adapters::Adapters;

mod adapters;

const MAX_FUNCTIONS: u64 = 100_000;

/// Maximum size of one function.
const MAX_FUNCTION_BYTES: usize = 1 << 20;

/// Maximum joins per function: its blocks and branches times its live locals. Each costs about 100 bytes during
/// compilation.
const MAX_FUNCTION_JOINS: u64 = 2 << 20;

/// Maximum joins across all functions.
const MAX_JOINS: u64 = 24 << 20;

/// Maximum number of results of a function or block. Ordinary builds use one.
const MAX_RESULTS: usize = 16;

/// Maximum number of nested component instances, counted recursively.
const MAX_INSTANCES: u64 = 10_000;

/// Maximum number of adapters times the fields of all types. 300 adapters with 1,000 fields take several seconds to
/// compile.
const MAX_ADAPTED: u64 = 300_000;

/// A compile cost limit that a module exceeds.
#[derive(Debug, Error)]
pub enum TooCostly {
    #[error("it has more than {MAX_FUNCTIONS} functions; remove unused code")]
    Functions,
    #[error("a function is {bytes} bytes long, more than {MAX_FUNCTION_BYTES}; split it, or reduce inlining")]
    LongFunction { bytes: usize },
    #[error("a function or block returns {results} values, more than {MAX_RESULTS}; return a pointer to them instead")]
    Results { results: usize },
    #[error(
        "a function is too complex: {joins} joins (branches times locals), more than {MAX_FUNCTION_JOINS}; split \
         it, or build with optimization"
    )]
    FunctionJoins { joins: u64 },
    #[error(
        "its functions are too complex: more than {MAX_JOINS} joins (branches times locals); remove unused code, or \
         build with optimization"
    )]
    Joins,
    #[error(
        "its nested components are instantiated {instances} times, more than {MAX_INSTANCES}; use fewer components"
    )]
    Instances { instances: u64 },
    #[error(
        "its nested components share {adapters} functions and its types have {fields} fields, a product of more \
         than {MAX_ADAPTED}; use fewer components or simpler types"
    )]
    Adapters { adapters: u64, fields: u64 },
    #[error("a nested component imports a component; import an instance instead")]
    ComponentImport,
}

/// Running totals for the component.
#[derive(Default)]
struct Cost {
    functions: u64,
    joins: u64,
    /// For each type of the current module, the larger of its parameter and result counts. Used for blocks of that
    /// type.
    widths: Vec<u64>,
}

/// Checks every function and the composition of nested components against the limits. Malformed input passes, because
/// the compiler rejects it with a better error before compiling anything.
pub(crate) fn check(bytes: &[u8]) -> Result<(), TooCostly> {
    let mut cost = Cost::default();
    let mut adapters = Adapters::default();
    for payload in Parser::new(0).parse_all(bytes) {
        let Ok(payload) = payload else { return Ok(()) };
        adapters.add(&payload)?;
        match payload {
            Payload::Version { .. } => cost.widths.clear(),
            Payload::TypeSection(types) => cost.add_types(types)?,
            Payload::CodeSectionEntry(body) => cost.add(&body)?,
            _ => {}
        }
    }
    Ok(())
}

// === impl Cost ===

impl Cost {
    fn add_types(&mut self, types: TypeSectionReader<'_>) -> Result<(), TooCostly> {
        for ty in types.into_iter().flatten().flat_map(RecGroup::into_types) {
            let CompositeInnerType::Func(function) = &ty.composite_type.inner else {
                self.widths.push(0);
                continue;
            };
            let results = function.results().len();
            if results > MAX_RESULTS {
                return Err(TooCostly::Results { results });
            }
            self.widths.push(function.params().len().max(results) as u64);
        }
        Ok(())
    }

    fn add(&mut self, body: &FunctionBody<'_>) -> Result<(), TooCostly> {
        self.functions += 1;
        if self.functions > MAX_FUNCTIONS {
            return Err(TooCostly::Functions);
        }
        let bytes = body.as_bytes().len();
        if bytes > MAX_FUNCTION_BYTES {
            return Err(TooCostly::LongFunction { bytes });
        }
        let joins = self.count_joins(body).unwrap_or(0);
        if joins > MAX_FUNCTION_JOINS {
            return Err(TooCostly::FunctionJoins { joins });
        }
        self.joins += joins;
        if self.joins > MAX_JOINS {
            Err(TooCostly::Joins)
        } else {
            Ok(())
        }
    }

    /// Estimates a function's joins. Each edge into a block merges the block's values (at most those of the widest
    /// block) and every local or parameter that the function uses.
    fn count_joins(&self, body: &FunctionBody<'_>) -> Result<u64, BinaryReaderError> {
        let mut edges = 0_u64;
        let mut widest = 0_u64;
        let mut uses = 0_u64;
        let mut highest = 0_u64;
        let mut operators = body.get_operators_reader()?;
        while !operators.eof() {
            match operators.read()? {
                Operator::Block { blockty } | Operator::Loop { blockty } | Operator::If { blockty } => {
                    edges += 1;
                    if let BlockType::FuncType(ty) = blockty {
                        widest = widest.max(*self.widths.get(ty as usize).unwrap_or(&0));
                    }
                }
                Operator::Else
                | Operator::Br { .. }
                | Operator::BrIf { .. }
                | Operator::BrOnNull { .. }
                | Operator::BrOnNonNull { .. }
                | Operator::BrOnCast { .. }
                | Operator::BrOnCastFail { .. } => edges += 1,
                Operator::BrTable { targets } => edges += u64::from(targets.len()) + 1,
                Operator::LocalGet { local_index }
                | Operator::LocalSet { local_index }
                | Operator::LocalTee { local_index } => {
                    uses += 1;
                    highest = highest.max(u64::from(local_index) + 1);
                }
                _ => {}
            }
        }
        Ok(edges.saturating_mul(uses.min(highest) + widest))
    }
}
