//! RoutePolicy, ExternalAuth and session persistence. The cases are in `tests/annotations/gateway`.

use haptic_e2e::on_haproxy;

use crate::annotations::gateway_cases_pass;

on_haproxy!(gateway_cases_pass: cases_pass_on_3_0 = "3.0", cases_pass_on_3_4 = "3.4");
