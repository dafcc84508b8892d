//! Reports the Ingresses that only one of the global ModSecurity and haptic's firewall protects.

use haptic_model::{Finding, Severity};

use crate::{
    controller::NginxInstallation,
    findings::{LESS_PROTECTED, finding},
    firewall::{GLOBAL_KEY, KEY, may_block},
    input::boolean,
    served::ServedIngress,
    vocabulary::NGINX,
};

/// `has_default` is true if the chart values select a firewall for every Ingress.
pub(crate) fn findings(all: &[ServedIngress<'_>], controller: &NginxInstallation, has_default: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    for served in all.iter().filter(|served| served.library == NGINX) {
        let is_exempt = served.own(GLOBAL_KEY).and_then(boolean) == Some(false);
        let is_protected = !is_exempt && may_block(controller, served.own("modsecurity-snippet"));
        let has_own = served.ingress.annotations.contains_key(KEY);

        if is_protected && !has_default && !has_own {
            let message = "ingress-nginx applies ModSecurity to this Ingress. The values have no firewall";
            let hint =
                "pass --firewall-agent; if it only logs, put `SecRuleEngine DetectionOnly` into modsecurity-snippet";
            findings.push(finding(served.ingress, Severity::Error, LESS_PROTECTED, message.to_owned()).hint(hint));
        } else if !is_protected && has_default {
            let message =
                "the default firewall also applies to this Ingress, whose requests ModSecurity does not block";
            let hint = "exempt its hosts in the rules of the firewall";
            findings.push(
                finding(
                    served.ingress,
                    Severity::Warning,
                    "GlobalSettingAdded",
                    message.to_owned(),
                )
                .hint(hint),
            );
        }
    }
    findings
}
