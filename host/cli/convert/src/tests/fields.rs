//! The values of RoutePolicy fields.

use route_options::OptionName;
use serde_json::json;

use super::fixtures::installation;
use crate::fields::FieldTable;

#[test]
fn a_value_is_written_in_the_form_of_its_field() {
    let table = FieldTable::new(&installation().settings).unwrap();
    for (option, value, expected) in [
        (OptionName::ResponseTimeout, json!(90_000), json!("90s")),
        (OptionName::ResponseTimeout, json!(120_000), json!("2m")),
        (OptionName::MaxBodySize, json!(2_097_152), json!("2Mi")),
        (OptionName::MaxBodySize, json!(1000), json!(1000)),
        (
            OptionName::RateLimit,
            json!([[10, 1000, 9], [10, 60_000, 19]]),
            json!(["10/1s", "10/1m burst 20"]),
        ),
        (
            OptionName::JwtRequiredClaims,
            json!([["groups", ["a", "b,c"]]]),
            json!([r#"groups in (a, "b,c")"#]),
        ),
        (OptionName::ClientCaSecret, json!("shop/ca"), json!("ca")),
        (OptionName::ClientCaSecret, json!("team/ca"), json!("team/ca")),
    ] {
        let written = table.field(option.as_str(), &value, "shop").map(|(_, written)| written);
        assert_eq!(written, Some(expected), "{option:?}");
    }
}

#[test]
fn a_value_that_its_field_rejects_is_not_written() {
    let table = FieldTable::new(&installation().settings).unwrap();
    for (option, value) in [
        (OptionName::TunnelTimeout, json!(0)),
        (OptionName::Hsts, json!("max-age=1; custom")),
        (OptionName::ClientCertificate, json!("sometimes")),
    ] {
        assert_eq!(table.field(option.as_str(), &value, "shop"), None, "{option:?}");
    }
}
