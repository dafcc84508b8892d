//! Checks operators.

use cel::{
    IdedExpr,
    common::ast::{
        CallExpr, Expr, LiteralValue,
        operators::{
            ADD, CONDITIONAL, DIVIDE, EQUALS, GREATER, GREATER_EQUALS, IN, INDEX, LESS, LESS_EQUALS, LOGICAL_AND,
            LOGICAL_NOT, LOGICAL_OR, MODULO, MULTIPLY, NEGATE, NOT_EQUALS, OPT_INDEX, OPT_SELECT, SUBSTRACT,
        },
    },
};

use super::{
    Access, CheckError, Checker, TypeResult,
    relations::{compare, merge, mismatch},
};
use crate::{expression::Expected, types::Type};

impl Checker<'_> {
    pub(super) fn call(&mut self, call: &mut CallExpr) -> TypeResult {
        match (call.func_name.as_str(), &mut call.args[..]) {
            (LOGICAL_AND | LOGICAL_OR | LOGICAL_NOT, operands) => {
                for operand in operands {
                    self.check_as(operand, Expected::Boolean)?;
                }
                Ok(Type::Boolean)
            }
            (CONDITIONAL, [condition, first, second]) => {
                self.check_as(condition, Expected::Boolean)?;
                merge(&self.check(first)?, &self.check(second)?, second)
            }
            (EQUALS | NOT_EQUALS, [left, right]) => compare(&self.check_plain(left)?, &self.check_plain(right)?, right),
            (LESS | LESS_EQUALS | GREATER | GREATER_EQUALS, [left, right]) => self.order(left, right),
            (IN, [item, collection]) => self.membership(item, collection),
            (INDEX, [collection, key]) => self.index(collection, key, Access::Plain),
            (OPT_INDEX, [collection, key]) => self.index(collection, key, Access::IfSet),
            (OPT_SELECT, [operand, name]) => self.optional_field(operand, name),
            (ADD, [left, right]) => self.sum(left, right),
            (SUBSTRACT | MULTIPLY | DIVIDE | MODULO, [left, right]) => {
                arithmetic(&self.check_plain(left)?, &self.check_plain(right)?, right)
            }
            (NEGATE, [operand]) => arithmetic(&Type::Dynamic, &self.check_plain(operand)?, operand),
            _ => self.function(call),
        }
    }

    fn order(&mut self, left: &mut IdedExpr, right: &mut IdedExpr) -> TypeResult {
        let left_type = self.check_plain(left)?;
        compare(&left_type, &self.check_plain(right)?, right)?;

        if matches!(left_type, Type::List(_) | Type::Map { .. } | Type::Optional(_)) {
            return Err(mismatch("a number or a string", &left_type, left));
        }
        Ok(Type::Boolean)
    }

    fn membership(&mut self, item: &mut IdedExpr, collection: &mut IdedExpr) -> TypeResult {
        let item_type = self.check_plain(item)?;
        match self.check_plain(collection)? {
            Type::List(items) => compare(&item_type, &items, collection),
            Type::Map { key, .. } => compare(&item_type, &key, item),
            Type::Dynamic => Ok(Type::Boolean),
            other => Err(mismatch("a list or a map", &other, collection)),
        }
    }

    fn index(&mut self, collection: &mut IdedExpr, key: &mut IdedExpr, access: Access) -> TypeResult {
        let collection_type = self.check_plain(collection)?;
        let key_type = self.check_plain(key)?;

        let (expected_key, item) = match collection_type.unwrapped() {
            Type::List(item) => (&Type::Integer, (**item).clone()),
            Type::Map { key, value } => (&**key, (**value).clone()),
            Type::Dynamic => (&Type::Dynamic, Type::Dynamic),
            other => return Err(mismatch("a list or a map", other, collection)),
        };
        compare(expected_key, &key_type, key)?;

        let is_optional = access == Access::IfSet || matches!(collection_type, Type::Optional(_));
        Ok(if is_optional { item.optional() } else { item })
    }

    fn optional_field(&mut self, operand: &mut IdedExpr, name: &mut IdedExpr) -> TypeResult {
        let operand = self.check(operand)?;
        let Expr::Literal(LiteralValue::String(literal)) = &mut name.expr else {
            return Err(CheckError::at(name, "expected the name of a field"));
        };

        let mut key = literal.inner().to_owned();
        let field = self.field(operand.unwrapped(), &mut key, Access::IfSet)?;
        *literal = key.into();
        Ok(field.optional())
    }

    fn sum(&mut self, left: &mut IdedExpr, right: &mut IdedExpr) -> TypeResult {
        let left_type = self.check_plain(left)?;
        let right_type = self.check_plain(right)?;
        if left_type.is_number() && right_type.is_number() {
            return arithmetic(&left_type, &right_type, right);
        }

        match merge(&left_type, &right_type, right)? {
            text if text.is_text() => Ok(Type::Text),
            other @ (Type::Boolean | Type::Map { .. } | Type::Optional(_)) => {
                Err(mismatch("a number, a string or a list", &other, left))
            }
            sum => Ok(sum),
        }
    }
}

fn arithmetic(left: &Type, right: &Type, place: &IdedExpr) -> TypeResult {
    for operand in [left, right] {
        if !operand.is_number() && !matches!(operand, Type::Dynamic) {
            return Err(mismatch("a number", operand, place));
        }
    }

    if let (Type::Integer, Type::Double) | (Type::Double, Type::Integer) = (left, right) {
        let message = "an integer and a floating-point number cannot be combined; write 2 as 2.0, or use `double`";
        return Err(CheckError::at(place, message));
    }
    merge(left, right, place)
}
