//! RoutePolicy, ExternalAuth and session persistence. The cases are in `tests/cases/annotations/gateway`.

use haptic_e2e::on_haproxy;

use crate::annotations::gateway_cases_pass;

on_haproxy!(gateway_cases_pass:
    #[ignore = "make test-proxy, long"]
    cases_pass_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    cases_pass_on_3_4 = "3.4",
);
