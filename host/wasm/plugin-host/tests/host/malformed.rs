//! Tests corrupted, random and expensive-to-compile modules. Each is rejected or runs within its limits, and loading
//! never panics.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use haptic_plugin_host::{LoadError, LoadErrorReason, PluginSettings, TooCostly};

use crate::{
    built::{LIMITS, check_file, guest, plugin_set, shared_host},
    wat,
};

/// Loads and calls a module with a short timeout, because a corrupted guest may loop.
fn load(bytes: &[u8]) -> Result<(), LoadError> {
    let limits = haptic_plugin_host::Limits {
        timeout: Duration::from_millis(50),
        ..LIMITS
    };
    let settings = PluginSettings {
        limits,
        ..PluginSettings::default()
    };
    let plugin = shared_host().load("malformed", bytes, None, &settings)?;
    // If it loads, any result is acceptable.
    if plugin
        .contracts()
        .contains(&haptic_model::traits::Contract::AuxiliaryFile)
    {
        check_file(&plugin_set([plugin]), "general/a", "one\n");
    }
    Ok(())
}

fn load_error(bytes: &[u8]) -> LoadErrorReason {
    load(bytes).expect_err("the module should not load").reason
}

/// A deterministic xorshift generator.
struct XorShift(u64);

impl XorShift {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % bound as u64).unwrap()
    }
}

/// Returns the byte range of each section's content.
fn sections(bytes: &[u8]) -> Vec<Range<usize>> {
    let mut sections = Vec::new();
    let mut at = 8;
    while at < bytes.len() {
        let mut size = 0_usize;
        let mut shift = 0;
        let mut next = at + 1;
        loop {
            let byte = bytes[next];
            size |= usize::from(byte & 0x7f) << shift;
            shift += 7;
            next += 1;
            if byte & 0x80 == 0 {
                break;
            }
        }
        sections.push(next..next + size);
        at = next + size;
    }
    sections
}

#[test]
fn rejects_truncated_component() {
    let whole = wat::component("honest");
    load(&whole).unwrap();
    for end in (0..whole.len()).step_by(7) {
        let rejected = load_error(&whole[..end]);
        assert!(
            matches!(
                rejected,
                LoadErrorReason::NotAComponent(_) | LoadErrorReason::NoContract(_)
            ),
            "after {end} bytes: {rejected:?}"
        );
    }
}

#[test]
fn rejects_component_truncated_inside_a_section() {
    let whole = guest("fault");
    let sections = sections(&whole);
    assert!(sections.len() > 20, "{}", sections.len());
    let step = sections.len().div_ceil(12);
    for section in sections.iter().step_by(step) {
        // Avoid section boundaries, where the prefix could be a complete component.
        for end in [section.start, section.end - 1]
            .into_iter()
            .filter(|end| *end < section.end)
        {
            let rejected = load_error(&whole[..end]);
            assert!(
                matches!(
                    rejected,
                    LoadErrorReason::NotAComponent(_) | LoadErrorReason::NoContract(_)
                ),
                "after {end} bytes: {rejected:?}"
            );
        }
    }
}

#[test]
fn flipped_bits_never_crash_the_host() {
    let whole = wat::component("honest");
    let mut rng = XorShift(0x5eed);
    let mut rejected = 0;
    for _ in 0..400 {
        let mut damaged = whole.clone();
        let offset = rng.below(damaged.len());
        damaged[offset] ^= 1 << rng.below(8);
        rejected += usize::from(load(&damaged).is_err());
    }
    assert!(rejected > 200, "only {rejected} of 400 were rejected");
}

#[test]
fn rejects_random_bytes() {
    let mut rng = XorShift(0xb17e5);
    for length in (0..400).map(|round| round * 5) {
        let mut bytes: Vec<u8> = (0..length).map(|_| rng.next().to_le_bytes()[0]).collect();
        assert!(matches!(load_error(&bytes), LoadErrorReason::NotAComponent(_)));
        // With a valid preamble, the bytes reach further into the parser.
        bytes.splice(0..0, *b"\0asm\x0d\0\x01\0");
        assert!(load(&bytes).is_err());
    }
}

#[test]
fn a_core_module_is_refused_by_what_it_is() {
    let rejected = load_error(&wat::parse("(module (func (export \"validate\")))"));
    assert!(matches!(rejected, LoadErrorReason::CoreModule));
}

/// Asserts that the cost check rejects a module quickly, without compiling it.
fn rejected_before_compiling(body: &str) -> TooCostly {
    let bytes = wat::parse(&format!("(component (core module {body}))"));
    let started = Instant::now();
    let rejected = load_error(&bytes);
    let elapsed = started.elapsed();
    assert!(elapsed < Duration::from_secs(10), "{elapsed:?}");
    match rejected {
        LoadErrorReason::TooCostly(cost) => cost,
        other => panic!("{other:?}"),
    }
}

#[test]
fn rejects_oversized_function() {
    let body = "local.get 0 i64.const 3 i64.xor drop ".repeat(200_000);
    let rejected = rejected_before_compiling(&format!("(func (param i64) {body})"));
    assert!(matches!(rejected, TooCostly::LongFunction { .. }), "{rejected}");
}

#[test]
fn rejects_function_with_too_many_joins() {
    // 40 KB that would take minutes and gigabytes to compile.
    let locals = 2000;
    let blocks = 8000;
    let uses: String = (0..locals).map(|index| format!("local.get {index} drop ")).collect();
    let joins = |start: &str| {
        format!(
            "{start} {} {uses} i32.const 1 br_if 0 {})",
            "loop ".repeat(blocks),
            "end ".repeat(blocks)
        )
    };
    let declared = "i64 ".repeat(locals);
    let rejected = rejected_before_compiling(&joins(&format!("(func (local {declared})")));
    assert!(
        matches!(rejected, TooCostly::FunctionJoins { joins } if joins == 16_002_000),
        "{rejected}"
    );

    // The same cost, spread over functions that are each within the limit.
    let one = joins(&format!("(func (local {declared})")).replace(&"loop ".repeat(blocks), &"loop ".repeat(800));
    let one = one.replace(&"end ".repeat(blocks), &"end ".repeat(800));
    let rejected = rejected_before_compiling(&one.repeat(20));
    assert!(matches!(rejected, TooCostly::Joins), "{rejected}");

    // The same cost, using block parameters instead of locals.
    let values = "i64 ".repeat(900);
    let blocks = "unreachable block (type $t) unreachable end ".repeat(3000);
    let rejected = rejected_before_compiling(&format!("(type $t (func (param {values}))) (func {blocks})"));
    assert!(
        matches!(rejected, TooCostly::FunctionJoins { joins: 2_700_000 }),
        "{rejected}"
    );
}

#[test]
fn rejects_function_with_too_many_branches() {
    // One loop that modifies 1,000 locals and has 4,000 back edges.
    let locals = 1000;
    let branches = 4000;
    let declared = "i64 ".repeat(locals);
    let changes: String = (1..=locals)
        .map(|index| format!("local.get {index} i64.const 1 i64.add local.set {index} "))
        .collect();
    let function = |branches: &str| format!("(func (param i32) (local {declared}) loop {changes} {branches} end)");
    let rejected = rejected_before_compiling(&function(&"local.get 0 br_if 0 ".repeat(branches)));
    assert!(
        matches!(rejected, TooCostly::FunctionJoins { joins: 4_005_001 }),
        "{rejected}"
    );

    // The same edges in one `br_table`.
    let table = format!("local.get 0 br_table {}", "0 ".repeat(branches));
    let rejected = rejected_before_compiling(&function(&table));
    assert!(
        matches!(rejected, TooCostly::FunctionJoins { joins: 4_005_001 }),
        "{rejected}"
    );

    // The same cost, using stack values instead of locals.
    let parameters = "i64 ".repeat(900);
    let values = "i64.const 0 ".repeat(900);
    let branches = "local.get 0 br_if 0 ".repeat(branches);
    let rejected = rejected_before_compiling(&format!(
        "(type $t (func (param {parameters}))) (func (param i32) {values} loop (type $t) {branches} unreachable end)"
    ));
    assert!(
        matches!(rejected, TooCostly::FunctionJoins { joins: 3_604_901 }),
        "{rejected}"
    );
}

#[test]
fn rejects_too_many_adapters() {
    let rejected = load_error(&wat::parse(&sharing(400, 1000)));
    assert!(
        matches!(
            rejected,
            LoadErrorReason::TooCostly(TooCostly::Adapters {
                adapters: 400,
                fields: 3600
            })
        ),
        "{rejected:?}"
    );
    // A composition of realistic size compiles.
    let rejected = load_error(&wat::parse(&sharing(20, 20)));
    assert!(matches!(rejected, LoadErrorReason::NoContract(_)), "{rejected:?}");
}

/// Builds two components, one importing `functions` functions from the other. Each function takes a tuple of `fields`
/// fields.
fn sharing(functions: usize, fields: usize) -> String {
    let tuple = format!("(type $t (tuple {}))", "u32 ".repeat(fields));
    let each = |of: fn(usize) -> String| (0..functions).map(of).collect::<String>();
    format!(
        r#"(component
          (component $gives {tuple}
            (core module $m (memory (export "m") 1)
              (func (export "r") (param i32 i32 i32 i32) (result i32) unreachable) (func (export "f") (param i32)))
            (core instance $i (instantiate $m))
            {lifted})
          (component $takes {tuple}
            {imported}
            (core module $m (memory (export "m") 1))
            (core instance $i (instantiate $m))
            {lowered})
          (instance $given (instantiate $gives))
          (instance (instantiate $takes {arguments})))"#,
        lifted = each(|index| format!(
            r#"(func (export "f{index}") (param "p" $t)
                 (canon lift (core func $i "f") (memory (core memory $i "m")) (realloc (core func $i "r"))))"#
        )),
        imported = each(|index| format!(r#"(import "f{index}" (func $f{index} (param "p" $t)))"#)),
        lowered = each(|index| format!(r#"(core func (canon lower (func $f{index}) (memory (core memory $i "m"))))"#)),
        arguments = each(|index| format!(r#"(with "f{index}" (func $given "f{index}"))"#)),
    )
}

#[test]
fn rejects_exponential_instantiation() {
    let mut text = "(component $c0)".to_owned();
    for depth in 1..30 {
        let inner = depth - 1;
        text = format!(
            "(component $c{depth} {text} (instance (instantiate $c{inner})) (instance (instantiate $c{inner})))"
        );
    }
    let rejected = load_error(&wat::parse(&text));
    assert!(
        matches!(
            rejected,
            LoadErrorReason::TooCostly(TooCostly::Instances { instances: 16_383 })
        ),
        "{rejected:?}"
    );
    let rejected = load_error(&wat::parse(
        r#"(component (component (import "c" (component)) (instance (instantiate 0))))"#,
    ));
    assert!(
        matches!(rejected, LoadErrorReason::TooCostly(TooCostly::ComponentImport)),
        "{rejected:?}"
    );
}

#[test]
fn rejects_function_with_too_many_results() {
    let values = "i64 ".repeat(1000);
    let rejected = rejected_before_compiling(&format!("(func (result {values}) unreachable)"));
    assert!(matches!(rejected, TooCostly::Results { results: 1000 }), "{rejected}");
}

#[test]
fn rejects_too_many_functions() {
    let rejected = rejected_before_compiling(&"(func)".repeat(100_001));
    assert!(matches!(rejected, TooCostly::Functions), "{rejected}");
}

#[test]
fn rejects_deeply_nested_components() {
    let mut bytes = b"\0asm\x0d\0\x01\0".to_vec();
    for _ in 0..3000 {
        let mut outer = b"\0asm\x0d\0\x01\0\x04".to_vec();
        let mut size = bytes.len();
        while size >= 0x80 {
            outer.push(u8::try_from(size & 0x7f).unwrap() | 0x80);
            size >>= 7;
        }
        outer.push(u8::try_from(size).unwrap());
        outer.append(&mut bytes);
        bytes = outer;
    }
    let rejected = load_error(&bytes);
    assert!(
        matches!(
            rejected,
            LoadErrorReason::NotAComponent(_) | LoadErrorReason::NoContract(_)
        ),
        "{rejected:?}"
    );
}

#[test]
fn rejects_exponentially_large_types() {
    let types: String = (0..64)
        .map(|index| format!("(type $t{} (tuple $t{index} $t{index}))", index + 1))
        .collect();
    let rejected = load_error(&wat::parse(&format!("(component (type $t0 (tuple u8 u8)) {types})")));
    assert!(matches!(rejected, LoadErrorReason::NotAComponent(_)), "{rejected:?}");
}

#[test]
fn handles_very_many_types_quickly() {
    let types: String = (0..10_000)
        .map(|index| format!("(type (list (tuple u{} s8)))", [8, 16, 32, 64][index % 4]))
        .collect();
    let bytes = wat::parse(&format!("(component {types})"));
    let started = Instant::now();
    let rejected = load_error(&bytes);
    assert!(
        matches!(
            rejected,
            LoadErrorReason::NoContract(_) | LoadErrorReason::NotAComponent(_)
        ),
        "{rejected:?}"
    );
    assert!(started.elapsed() < Duration::from_secs(20), "{:?}", started.elapsed());
}
