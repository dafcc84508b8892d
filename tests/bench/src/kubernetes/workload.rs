//! Creates and changes the routes of a cluster. Each route has its own Service and three endpoints.

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Certificate, Target,
    cluster::{DEPLOYMENT, HTTP_ROUTE, INGRESS, Kind, POD, TestEnv, stack::route},
};
use serde_json::{Value, json};

use super::{
    listener_sets::{self, ListenerSet, ROUTES_PER_SET},
    options::{RouteForm, Scenario, Task},
};
use crate::pod_network::Expected;

pub(super) const GATEWAY: &str = "edge";
pub(super) const GATEWAY_PORT: u16 = 9080;
/// The routes that get the load. As an Ingress, the last one has annotations.
pub(super) const LOAD_ROUTES: [usize; 3] = [1, 2, 3];
/// Each route uses all but one of the pods, so that an endpoint change can bring in a pod that did not serve it.
const PODS: usize = 4;
/// The routes are spread over this many namespaces. For each Service without a selector, Kubernetes' controller manager
/// scans the EndpointSlices of its namespace, which takes a core for minutes if one namespace has all routes.
const NAMESPACES: usize = 100;

pub(super) struct Workload {
    form: RouteForm,
    pods: Vec<Pod>,
    /// The routes `0..routes` have an Ingress or HTTPRoute.
    routes: usize,
    /// The routes that have a Service. There are more than `routes`, so that a new route takes a single write.
    services: Vec<ServiceState>,
}

/// A write, and the response that shows that it is active.
pub(super) struct Change {
    pub(super) object: Value,
    pub(super) host: String,
    pub(super) expected: Expected,
}

struct Pod {
    name: String,
    address: String,
}

struct ServiceState {
    /// The index of the pod that is not an endpoint.
    unused_pod: usize,
    /// The route's certificate in DER, if it has one. The first route of a ListenerSet has that of all its routes.
    certificate: Option<Vec<u8>>,
}

// === impl Workload ===

impl Workload {
    /// Starts the backend pods.
    pub(super) async fn start(env: &TestEnv, form: RouteForm) -> Result<Self> {
        let object =
            |number| json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": namespace(number) } });
        env.objects
            .create_all((0..NAMESPACES).map(object).collect::<Vec<_>>())
            .await?;
        let web = env
            .example("cluster/backends.yaml")?
            .into_iter()
            .find(|object| object["metadata"]["name"] == "web");
        let mut web = web.context("the example has no Deployment `web`")?;
        web["spec"]["replicas"] = PODS.into();
        env.objects.apply(&web).await?;
        let is_ready = |deployment: &Value| (deployment["status"]["readyReplicas"] == PODS).then_some(());
        env.objects
            .until(
                (DEPLOYMENT, env.shop(), "web"),
                "the backend pods to be ready",
                is_ready,
            )
            .await?;
        let read = |pod: &Value| {
            let name = pod["metadata"]["name"].as_str()?.to_owned();
            Some(Pod {
                name,
                address: pod["status"]["podIP"].as_str()?.to_owned(),
            })
        };
        let pods: Vec<_> = env
            .objects
            .list(POD, env.shop(), "app=web")
            .await?
            .iter()
            .filter_map(read)
            .collect();
        ensure!(
            pods.len() == PODS,
            "the Deployment `web` has {} pods instead of {PODS}",
            pods.len()
        );
        Ok(Self {
            form,
            pods,
            routes: 0,
            services: Vec::new(),
        })
    }

    pub(super) fn can_extend_to(&self, scenario: &Scenario) -> bool {
        self.form == scenario.form && self.routes <= scenario.routes && scenario.task != Task::Creation
    }

    /// Returns the objects to create: the scenario's missing routes, and the Services and Secrets of those that it adds.
    pub(super) fn extend_to(&mut self, env: &TestEnv, scenario: &Scenario) -> Result<Vec<Value>> {
        let mut objects = Vec::new();
        for number in self.routes..scenario.routes + scenario.changes {
            if number == self.services.len() {
                self.services.push(ServiceState {
                    unused_pod: number % PODS,
                    certificate: None,
                });
                let [service, ..] = template(env, number);
                objects.extend([service, self.slice(env, number)]);
                if self.form == RouteForm::TlsIngress {
                    objects.push(self.renew_certificate(env, number)?.object);
                }
                if self.form == RouteForm::ListenerSet && number.is_multiple_of(ROUTES_PER_SET) {
                    objects.push(self.renew_certificate(env, number)?.object);
                    objects.push(ListenerSet::from_route(number).object(env.shop()));
                }
            }
            if number < scenario.routes {
                objects.push(self.new_route(env, number).object);
            }
        }
        self.routes = scenario.routes;
        Ok(objects)
    }

    /// Returns whether haptic has written the status of a route.
    pub(super) async fn has_status(&self, env: &TestEnv, number: usize) -> Result<bool> {
        let route = env.objects.get(self.kind(), &namespace(number), &name(number)).await?;
        Ok(["/status/loadBalancer/ingress/0", "/status/parents/0"]
            .iter()
            .any(|field| route.pointer(field).is_some()))
    }

    pub(super) async fn delete_new_routes(&self, env: &TestEnv, scenario: &Scenario) -> Result<()> {
        for number in self.routes..self.routes + scenario.changes {
            env.objects
                .delete(self.kind(), &namespace(number), &name(number))
                .await?;
        }
        Ok(())
    }

    /// Returns the routes that serve plain HTTP. Endpoint changes use these, so that all scenarios poll in the same way.
    /// They are sorted by namespace, like the backends in `haproxy.cfg`.
    pub(super) fn http_routes(&self) -> Vec<usize> {
        let serves_http = |number: &usize| match self.form {
            RouteForm::ListenerSet => listener_sets::serves_http(*number),
            _ => !may_redirect(*number),
        };
        let mut routes: Vec<_> = (0..self.routes).filter(serves_http).collect();
        routes.sort_by_cached_key(|number| namespace(*number));
        routes
    }

    /// Returns the targets of the load.
    pub(super) fn targets(&self) -> [Target; 3] {
        LOAD_ROUTES.map(|number| Target {
            host: self.host(number),
            served_by: "web-".to_owned(),
        })
    }

    /// Returns the Ingress or HTTPRoute of a route.
    pub(super) fn new_route(&self, env: &TestEnv, number: usize) -> Change {
        let name = name(number);
        let host = self.host(number);
        let [.., mut object] = template(env, number);
        // The route validator admits a route without a login only with this label.
        object["metadata"]["labels"] = json!({ "example.com/public": "true" });
        let is_tls = self.form == RouteForm::TlsIngress;
        if is_tls {
            object["spec"]["tls"] = json!([{ "hosts": [host], "secretName": name }]);
        }
        if self.form == RouteForm::HttpRoute {
            object = http_route(number, &host, &[json!({ "name": GATEWAY, "namespace": env.shop() })]);
        } else if self.form == RouteForm::ListenerSet {
            object = listener_sets::http_route(number, env.shop());
        } else if number.is_multiple_of(3) {
            object["metadata"]["annotations"] = json!({
                "haptic.rs/max-body-size": "8m",
                "haptic.rs/response-timeout": "120s",
                "haptic.rs/allow-list": "10.0.0.0/8,127.0.0.0/8",
                "haptic.rs/https-redirect": (is_tls && may_redirect(number)).to_string(),
            });
        }
        let expected = self.services[self.certificate_owner(number)]
            .certificate
            .clone()
            .map_or(Expected::AnyPod, Expected::Certificate);
        Change { object, host, expected }
    }

    /// Replaces one of the route's three endpoints.
    pub(super) fn replace_endpoint(&mut self, env: &TestEnv, number: usize) -> Change {
        let added = self.services[number].unused_pod;
        self.services[number].unused_pod = (added + 1) % PODS;
        let expected = Expected::Pod(self.pods[added].name.clone());
        Change {
            object: self.slice(env, number),
            host: self.host(number),
            expected,
        }
    }

    pub(super) fn renew_certificate(&mut self, env: &TestEnv, number: usize) -> Result<Change> {
        let host = self.host(number);
        let (subject, name, namespace) = if self.form == RouteForm::ListenerSet {
            let set = ListenerSet::from_route(number);
            (set.hostname(), set.name(), set.namespace())
        } else {
            (host.clone(), name(number), namespace(number))
        };

        let certificate = Certificate::issue(&subject)?;
        let mut object = env
            .manifest(&certificate.manifest(&name))?
            .pop()
            .context("the manifest is empty")?;
        object["metadata"]["namespace"] = namespace.into();

        let owner = self.certificate_owner(number);
        self.services[owner].certificate = Some(certificate.der.to_vec());
        Ok(Change {
            object,
            host,
            expected: Expected::Certificate(certificate.der.to_vec()),
        })
    }

    /// Returns the route whose state has the certificate of this one.
    fn certificate_owner(&self, number: usize) -> usize {
        match self.form {
            RouteForm::ListenerSet => number - number % ROUTES_PER_SET,
            _ => number,
        }
    }

    fn host(&self, number: usize) -> String {
        match self.form {
            RouteForm::ListenerSet => listener_sets::host(number),
            _ => host(number),
        }
    }

    fn kind(&self) -> Kind {
        if self.form.uses_gateway() { HTTP_ROUTE } else { INGRESS }
    }

    fn slice(&self, env: &TestEnv, number: usize) -> Value {
        let [_, mut slice, _] = template(env, number);
        let pods = self
            .pods
            .iter()
            .enumerate()
            .filter(|(index, _)| *index != self.services[number].unused_pod);
        slice["endpoints"] = pods.map(|(_, pod)| endpoint(number, &pod.name, &pod.address)).collect();
        slice
    }
}

pub(super) fn gateway(namespace: &str) -> Value {
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
        "metadata": { "name": GATEWAY, "namespace": namespace },
        "spec": {
            "gatewayClassName": "haptic",
            "allowedListeners": { "namespaces": { "from": "All" } },
            "listeners": [{
                "name": "http", "protocol": "HTTP", "port": GATEWAY_PORT,
                "allowedRoutes": { "namespaces": { "from": "All" } },
            }],
        },
    })
}

pub(super) fn http_route(number: usize, host: &str, parents: &[Value]) -> Value {
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": { "name": name(number), "namespace": namespace(number) },
        "spec": {
            "parentRefs": parents, "hostnames": [host],
            "rules": [{ "backendRefs": [{ "name": name(number), "port": 80 }] }],
        },
    })
}

pub(super) fn endpoint(number: usize, pod: &str, address: &str) -> Value {
    // Each route has its own pod names, as in a real cluster. Equal ones would share memory.
    json!({
        "addresses": [address],
        "conditions": { "ready": true, "serving": true, "terminating": false },
        "targetRef": { "kind": "Pod", "namespace": namespace(number), "name": format!("{pod}-{number}") },
    })
}

/// Returns whether the route redirects to HTTPS if it has a certificate, as half of the annotated routes do.
fn may_redirect(number: usize) -> bool {
    number.is_multiple_of(6)
}

/// Returns the route's Service, EndpointSlice and Ingress, without endpoints, TLS and annotations.
fn template(env: &TestEnv, number: usize) -> [Value; 3] {
    route(
        &name(number),
        &host(number),
        &namespace(number),
        env.ingress_class(),
        "",
    )
}

pub(super) fn name(number: usize) -> String {
    format!("route-{number}")
}

pub(super) fn namespace(number: usize) -> String {
    // With this stride, a few consecutive routes are already spread over the sorted namespaces.
    format!("team-{:02}", number * 37 % NAMESPACES)
}

fn host(number: usize) -> String {
    format!("route-{number}.localhost")
}
