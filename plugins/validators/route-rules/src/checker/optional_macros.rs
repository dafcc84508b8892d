//! Expands `optMap` and `optFlatMap`. The interpreter has these macros only in its slow parser.

use cel::{
    IdedExpr,
    common::ast::{
        CallExpr, ComprehensionExpr, Expr, ListExpr, LiteralValue,
        operators::{ADD, OPT_INDEX},
    },
};

use super::CheckError;

/// No identifier in the source can have this name.
const RESULT: &str = "@result";

/// Replaces `optional.optMap(name, mapping)` with `[?optional].map(name, mapping)[?0]`.
pub(super) fn expand(expression: &mut IdedExpr) -> Result<(), CheckError> {
    let Expr::Call(call) = &mut expression.expr else {
        return Ok(());
    };
    let is_flat = match call.func_name.as_str() {
        "optMap" => false,
        "optFlatMap" => true,
        _ => return Ok(()),
    };
    let (
        Some(optional),
        [
            IdedExpr {
                expr: Expr::Ident(name),
                ..
            },
            mapping,
        ],
    ) = (&call.target, &call.args[..])
    else {
        let message = format!("write it as `OPTIONAL.{}(NAME, EXPRESSION)`", call.func_name);
        return Err(CheckError::new(&call.func_name, message));
    };

    let result = node(Expr::Ident(RESULT.to_owned()));
    let mapped = Expr::Comprehension(Box::new(ComprehensionExpr {
        iter_range: list_of((**optional).clone(), true),
        iter_var: name.clone(),
        iter_var2: None,
        accu_var: RESULT.to_owned(),
        accu_init: node(Expr::List(ListExpr::new(Vec::new()))),
        loop_cond: node(Expr::Literal(LiteralValue::Boolean(true.into()))),
        loop_step: operator(ADD, [result.clone(), list_of(mapping.clone(), is_flat)]),
        result,
    }));
    *expression = operator(
        OPT_INDEX,
        [node(mapped), node(Expr::Literal(LiteralValue::Int(0.into())))],
    );
    Ok(())
}

fn list_of(item: IdedExpr, is_optional: bool) -> IdedExpr {
    node(Expr::List(ListExpr {
        elements: vec![item],
        optional_indices: if is_optional { vec![0] } else { Vec::new() },
    }))
}

fn operator(name: &str, operands: [IdedExpr; 2]) -> IdedExpr {
    node(Expr::Call(CallExpr {
        func_name: name.to_owned(),
        target: None,
        args: operands.into(),
    }))
}

fn node(expr: Expr) -> IdedExpr {
    IdedExpr { id: 0, expr }
}
