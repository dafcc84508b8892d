//! Compares the scoped check with the full check, both with a real HAProxy.

use std::time::Duration;

use super::*;

const MAIN: &str = "defaults base
  mode http
  timeout connect 1s
  timeout client 1s
  timeout server 1s
frontend entry from base
  {{ bind('entry', 18443, address='127.0.0.1', ssl=true, crt_list=crt_list_file('all.crtlist')) }}
  http-request set-var(txn.site) req.hdr(host),map_reg({{ map_file('hosts.map') }})
  default_backend site-020
listen status from base
  http-request deny
{{ render_each('app', resources.services.list()) }}
";

const SITE: &str = "{% set name = item.metadata.name %}
{% set pem = certificate(name ~ '.pem', item.spec.crt, item.spec.key) %}
{{ crt_list_entry('all.crtlist', pem, sni=[name ~ '.example'], options=item.spec.options) }}
{{ map_entry('hosts.map', key='host-' ~ name ~ item.spec.pattern, value=name) }}
{% if item.spec.key_file is defined %}
{% set _ = [file('client.pem', item.spec.crt), file('client.pem.key', item.spec.key_file)] %}
{% endif %}
{% if item.spec.userlist is defined %}
userlist people
{% endif %}
{% call backend(name, from='base') %}
  description keeps the rules out of the profile
  {% if item.spec.table is defined %}
  stick-table type ip size 10
  {% endif %}
  {% if item.spec.uses is defined %}
  http-request track-sc0 src table owner
  http-request deny unless { http_auth(people) }
  {{ server('b', '127.0.0.1', 8080, ssl=true, verify='none', crt='general/client.pem') }}
  {% endif %}
  http-request {{ item.spec.action }}
  {% if item.spec.peer %}
  http-request deny if { nbsrv({{ item.spec.peer }}) eq 0 }
  {% endif %}
  {{ server('a', '127.0.0.1', 8080, ssl=true, ca_file=ca_file(name ~ '-ca.pem', item.spec.ca)) }}
{% endcall %}
";

/// The number of files and bytes of each check.
type Sizes = Vec<(usize, usize)>;

struct MeasuringChecker {
    checker: Arc<dyn ConfigCheck>,
    sizes: Mutex<Sizes>,
}

/// Routes that each have a backend, a map entry, a certificate and a CA file.
struct Sites {
    admission: Admission,
    checker: Arc<MeasuringChecker>,
}

impl ConfigCheck for MeasuringChecker {
    fn check(&self, files: &FileSet, request: ConfigCheckRequest, cancelled: &Cancellation) -> ConfigCheckResult {
        self.sizes
            .lock()
            .push((files.len(), files.values().map(|file| file.content.len()).sum()));
        self.checker.check(files, request, cancelled)
    }
}

// === impl Sites ===

impl Sites {
    fn new(objects: &[Value]) -> Self {
        let compiled = compiled_from(MAIN, SITE, objects);
        let Fixture { mut admission, checker } = Fixture::from_config(compiled, FakeApiServer::default(), &[]);
        let checker = Arc::new(MeasuringChecker {
            checker,
            sizes: Mutex::default(),
        });
        admission.checker = checker.clone();
        Self { admission, checker }
    }

    fn review(&mut self, proposal: &Proposal, full_check_limit: Duration) -> (AdmissionDecision, Sizes) {
        self.admission.full_check_limit = full_check_limit;
        let decision = self
            .admission
            .review(std::slice::from_ref(proposal), &Cancellation::new())
            .remove(0);
        (decision, std::mem::take(&mut *self.checker.sizes.lock()))
    }

    /// Returns the decision, which scoped checks alone must reach and the full check must share.
    fn decide(&mut self, proposal: &Proposal) -> AdmissionDecision {
        let (full, _) = self.review(proposal, Duration::MAX);
        let (scoped, sizes) = self.review(proposal, Duration::ZERO);
        assert_eq!(scoped, full);
        assert!(
            !sizes.is_empty() && sizes.iter().all(|(files, _)| *files < 16),
            "{sizes:?} for {scoped:?}"
        );
        scoped
    }
}

/// Returns a site with a new certificate.
fn site() -> Value {
    let issued = rcgen::generate_simple_self_signed(["site.example".to_owned()]).unwrap();
    let mut site = service("site", "deny");
    site["spec"] = json!({
        "crt": issued.cert.pem(), "key": issued.signing_key.serialize_pem(), "ca": issued.cert.pem(),
        "action": "deny", "options": "", "pattern": "", "peer": "",
    });
    site
}

fn named(site: &Value, name: &str) -> Value {
    with(site.clone(), "/metadata/name", name)
}

fn numbered(site: &Value, count: usize) -> Vec<Value> {
    (0..count)
        .map(|number| named(site, &format!("site-{number:03}")))
        .collect()
}

#[test]
#[ignore = "make test"]
fn denies_bad_backend_and_entries_with_the_findings_of_the_full_check() {
    let site = site();
    let mut sites = Sites::new(&numbered(&site, 40));
    for (field, value) in [
        ("/spec/action", "nonsense"),
        ("/spec/pattern", "("),
        ("/spec/options", "ciphers NONSENSE"),
    ] {
        for name in ["site-037", "site-new"] {
            let reason = denied(&sites.decide(&write(&with(named(&site, name), field, value))));
            assert!(reason.contains(&format!("Service shop/{name}")), "{reason}");
        }
    }
}

#[test]
#[ignore = "make test"]
fn reports_name_clash_with_a_core_section() {
    let site = site();
    let mut sites = Sites::new(&numbered(&site, 40));
    let reason = denied(&sites.decide(&write(&named(&site, "status"))));
    assert!(
        reason.contains("same name") && reason.contains("Service shop/status"),
        "{reason}"
    );
    // A clash with a frontend is an error only since HAProxy 3.3.
    let decision = sites.decide(&write(&named(&site, "entry")));
    assert!(format!("{decision:?}").contains("same name"), "{decision:?}");
}

#[test]
#[ignore = "make test"]
fn allows_good_writes_renewals_and_deletions() {
    let renewed = site();
    let site = site();
    let mut sites = Sites::new(&numbered(&site, 40));
    allowed(&sites.decide(&write(&named(&site, "a-first"))));
    allowed(&sites.decide(&write(&with(named(&site, "site-new"), "/spec/peer", "site-030"))));
    allowed(&sites.decide(&write(&named(&renewed, "site-037"))));
    for name in ["site-000", "site-039"] {
        allowed(&sites.decide(&delete(&named(&site, name))));
    }
}

#[test]
#[ignore = "make test"]
fn renewal_loads_the_new_certificate_and_ca_file() {
    let renewed = site();
    let site = site();
    let mut sites = Sites::new(&numbered(&site, 40));
    let (_, without) = sites.review(&delete(&named(&site, "site-037")), Duration::ZERO);
    let (_, renewal) = sites.review(&write(&named(&renewed, "site-037")), Duration::ZERO);
    assert_eq!(renewal[0].0, without[0].0 + 2);
}

#[test]
#[ignore = "make test"]
fn denies_deletion_of_a_backend_that_is_in_use() {
    let site = site();
    let mut objects = numbered(&site, 40);
    objects.push(with(named(&site, "user"), "/spec/peer", "site-030"));
    let mut sites = Sites::new(&objects);
    for name in ["site-020", "site-030"] {
        denied(&sites.review(&delete(&named(&site, name)), Duration::ZERO).0);
    }
}

#[test]
#[ignore = "make test"]
fn denies_a_write_that_breaks_an_unchanged_backend() {
    let site = site();
    let mut owner = named(&site, "owner");
    owner["spec"]["userlist"] = json!(true);
    owner["spec"]["table"] = json!(true);
    owner["spec"]["key_file"] = site["spec"]["key"].clone();
    let mut user = named(&site, "user");
    user["spec"]["uses"] = json!(true);
    let mut sites = Sites::new(&[numbered(&site, 40), vec![owner.clone(), user]].concat());
    allowed(
        &sites
            .review(&write(&with(owner.clone(), "/spec/action", "allow")), Duration::ZERO)
            .0,
    );
    for field in ["userlist", "table"] {
        let mut without = owner.clone();
        without["spec"].as_object_mut().unwrap().remove(field);
        denied(&sites.review(&write(&without), Duration::ZERO).0);
    }
    denied(
        &sites
            .review(&write(&with(owner, "/spec/key_file", "not a key")), Duration::ZERO)
            .0,
    );
}

#[test]
#[ignore = "make test"]
fn existing_error_in_the_scope_does_not_deny_other_writes() {
    let site = site();
    let mut objects = numbered(&site, 40);
    objects[1] = with(objects[1].clone(), "/spec/options", "ciphers NONSENSE");
    objects[2] = with(objects[2].clone(), "/spec/pattern", "(");
    let mut sites = Sites::new(&objects);
    allowed(&sites.review(&write(&named(&site, "site-new")), Duration::ZERO).0);
    // The broken entry becomes the first of the crt-list.
    allowed(&sites.review(&delete(&objects[0]), Duration::ZERO).0);
    denied(
        &sites
            .review(
                &write(&with(named(&site, "site-new"), "/spec/action", "nonsense")),
                Duration::ZERO,
            )
            .0,
    );
}

#[test]
#[ignore = "make test"]
fn checks_everything_in_a_small_cluster_and_a_constant_amount_in_large_ones() {
    let site = site();
    let checked = |count| {
        let (decision, sizes) =
            Sites::new(&numbered(&site, count)).review(&write(&named(&site, "site-new")), scope::FULL_CHECK_LIMIT);
        allowed(&decision);
        sizes
    };
    assert_eq!(checked(40)[0].0, 2 * 41 + 3);
    assert_eq!(checked(250), checked(500));
}
