//! The variables of the messages to the request host, and those that it sets.

use mlua::Result;
use request_engine::{CheckCall, CheckResult, Field, HeaderEdits, ResponseChecks, Review, TargetEdit};
use route_model::read_block;

use crate::{Txn, blocks::field_block, upload};

/// Sets the variables of the message `check`, and returns the step of the rules.
pub(crate) fn prepare_call(txn: &Txn, call: CheckCall<'_>) -> Result<&'static str> {
    txn.set("txn.check_ids", call.ids.join(","))?;
    txn.set(
        "txn.check_client",
        call.client.map_or_default(|client| client.to_string()),
    )?;
    txn.set_text("txn.check_headers", &field_block(call.headers.iter()))?;
    if call.is_outer {
        txn.set("txn.check_more", "1")?;
    }
    if !call.reads_body {
        return Ok("checks");
    }
    match txn.get::<String>(upload::TICKET)? {
        Some(ticket) => txn.set("txn.check_upload", ticket).map(|()| "checks"),
        None => txn.set("txn.check_body_bytes", i32::MAX).map(|()| "checks-with-body"),
    }
}

/// Returns the variables that the messages `reply` and `response` share.
pub(crate) fn review_variables(checks: &ResponseChecks) -> [(&'static str, Vec<u8>); 5] {
    [
        (
            "txn.check_client",
            checks.client.map_or_default(|client| client.to_string()).into(),
        ),
        ("txn.check_method", checks.method.clone()),
        ("txn.check_authority", checks.authority.clone()),
        ("txn.check_target", checks.target.clone()),
        ("txn.response_checks", checks.ids.clone().into()),
    ]
}

/// Reads the result of the message `check`, and removes what must not reach the next one.
pub(crate) fn read_result(txn: &Txn) -> Result<Option<CheckResult>> {
    ["txn.check_more", "txn.check_upload", "txn.check_body_bytes"]
        .into_iter()
        .try_for_each(|name| txn.unset(name))?;
    let take = |name: &str| txn.take(&format!("txn.checks.{name}"));
    Ok(match &take("result")?[..] {
        b"continue" => Some(CheckResult::Continue {
            request: edits(&take("request_remove")?, &take("request_add")?)?,
            response: edits(&take("response_remove")?, &take("response_add")?)?,
            target: TargetEdit {
                path: Some(take("path")?).filter(|path| !path.is_empty()),
                query: take("query")?.strip_prefix(b"?").map(<[u8]>::to_vec),
            },
        }),
        b"respond" => {
            let (status, headers, body) = read_response(txn)?;
            let has_failed = !take("failed")?.is_empty();
            Some(CheckResult::Respond {
                status,
                headers,
                body,
                has_failed,
            })
        }
        _ => None,
    })
}

/// Reads the result of the response phases.
pub(crate) fn read_review(txn: &Txn) -> Result<Option<Review>> {
    let replacement = match &txn.take("txn.checks.result")?[..] {
        b"unchanged" => return Ok(Some(Review::default())),
        b"continue" => None,
        b"respond" => Some(read_response(txn)?),
        _ => return Ok(None),
    };
    let block = txn.take("txn.checks.edits")?;
    let parse_check_edits =
        |[id, removed, added]: &[&[u8]; 3]| Ok((String::from_utf8_lossy(id).into_owned(), edits(removed, added)?));
    Ok(Some(Review {
        replacement,
        edits: texts(&block)?
            .as_chunks()
            .0
            .iter()
            .map(parse_check_edits)
            .collect::<Result<_>>()?,
    }))
}

fn read_response(txn: &Txn) -> Result<(u16, Vec<Field>, Vec<u8>)> {
    let status = txn.get("txn.checks.status")?.unwrap_or(500);
    Ok((
        status,
        fields(&txn.take("txn.checks.response_add")?)?,
        txn.take("txn.checks.body")?,
    ))
}

fn texts(block: &[u8]) -> Result<Vec<&[u8]>> {
    read_block(block).ok_or_else(|| mlua::Error::runtime("the request host has sent invalid headers"))
}

fn fields(block: &[u8]) -> Result<Vec<Field>> {
    let texts = texts(block)?;
    let pairs = texts.as_chunks().0.iter().filter(|[name, _]| !name.is_empty());
    Ok(pairs
        .map(|[name, value]| (name.to_ascii_lowercase(), value.to_vec()))
        .collect())
}

fn edits(removed: &[u8], added: &[u8]) -> Result<HeaderEdits> {
    let removed = texts(removed)?
        .into_iter()
        .filter(|name| !name.is_empty())
        .map(<[u8]>::to_vec)
        .collect();
    Ok(HeaderEdits {
        removed,
        added: fields(added)?,
    })
}
