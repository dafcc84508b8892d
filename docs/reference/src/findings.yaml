# The entries of docs/reference/findings.md. A test compares the codes with those in the sources. Links are relative to the page.
- text: |
    A finding is an error or a warning about your input. Its code is the reason of its Event, and `haptic docs CODE` prints its
    entry. The finding's own message and next step are more specific than this page.

    ## General codes

    The label `code` of `haptic_findings`, and the field `code` in JSON output, are always one of these. A code from a later section, or
    the `reason` that your own template gives, is in the field `reason`. Such a finding also has a general code, mostly `TemplateWarning`.
  codes:
    ConfigInvalid:
      cause: >-
        The configuration, a library or a plugin object is missing or invalid: a field is wrong, a template does not compile or uses a
        [private snippet](../haproxy/templates.md#private-snippets), or a watched resource does not exist. The webhook also uses it for a change that it could not validate.
      fix: Correct the field or template line in the message. `haptic validate` reproduces the [load gate](../operations/validation.md#the-load-gate).
    DuplicateObject:
      cause: Two manifests declare the same object. The message names the one that is used.
      fix: Remove or rename one of them.
    FetchFailed:
      cause: >-
        A URL of [`http.fetch`](../haproxy/templates.md#external-content) could not be fetched, or its content was rejected. The last good content, if any,
        stays active. It also reports a check that has no [keys](../routing/authentication.md#keys) of its identity provider.
      fix: Check the server and its content. The fetch is retried.
    FetchPending:
      cause: The first fetch of a URL has not finished.
      fix: Wait, at most for the source's `timeout`.
    InvalidManifest:
      cause: >-
        A [manifest file](../operations/standalone.md#broken-files) cannot be read, is not a Kubernetes object, or has a wrong `apiVersion` or field.
        As a warning, it also reports a file that has no effect, such as a Kustomize file.
      fix: Correct the file at the reported line, or move it out of the directory.
    InvalidValue:
      cause: >-
        A field, an annotation or a Secret has a value that is invalid for what it configures. It also reports an unknown annotation, and
        access control that [no loaded library enforces](../routing/ingress.md#annotations-without-a-library).
      fix: Correct the value, or load the library in the message. The [annotation reference](annotations.md) has the keys and forms.
    PluginFailed:
      cause: A plugin cannot be loaded, trapped, exceeded a limit or violated its contract, or a pod has not loaded a check.
      fix: >-
        Read the plugin's [status](../plugins/README.md#status), raise its [limits](../plugins/sandbox.md#call-limits), or fix it. For a
        check, read the agent's log.
    ReadFailed:
      cause: >-
        The API server did not return an object, such as an [on-demand one](../haproxy/templates.md#on-demand-resources), or the watch of a resource
        is failing.
      fix: Check the API server, and apply the output of `haptic rbac`. The read is retried.
    RefusedByHAProxy:
      cause: >-
        HAProxy rejected a line or a file, or a pod [cannot bind a port](../operations/recovery.md#busy-ports). The output of the object
        is [quarantined](../operations/validation.md#quarantine).
      fix: Correct the object or the template line in the message, or free the port. In your own template, validate the value.
    RefusedByValidator:
      cause: A validator plugin reported an error or a warning about the rendered files.
      fix: Follow the plugin's message, or change its `config`.
    RouteConflict:
      cause: >-
        Another namespace has the host, or an older object has the same route, port or map key. It also reports objects that cannot be combined, such
        as a canary or a path pattern whose access control differs from that of the main route, or a pattern that lacks the limits of its prefix.
      fix: Change or remove one of the two objects, give both the same access control, or declare the host's owner in `host_owners`.
    TemplateFailed:
      cause: >-
        A template failed, for example on an undefined name. Only its object is [skipped](../operations/validation.md#isolation). If the error belongs to no
        object, nothing new is deployed.
      fix: Correct the template line in the message, or the object that lacks the field.
    TemplateWarning:
      cause: >-
        A template called `warn(…)`, or HAProxy printed a warning. The bundled libraries use it for annotations of a controller whose
        library is not loaded. It also reports that an object [keeps its last good version](../operations/validation.md#keeping-the-last-good-version).
      fix: Follow the finding's next step.
    UnresolvedReference:
      cause: >-
        A Service, port, Secret, ConfigMap or other referenced object does not exist or lacks what the route needs, or a check names a plugin, firewall
        or provider that it cannot use. It also reports a [dependency](../routing/backends.md#dependencies) without ready endpoints.
      fix: Create or complete the object, or correct the reference.
    UnsafeValue:
      cause: >-
        A value cannot be [escaped](../haproxy/templates.md#escaping) for the place where a template prints it, or exceeds
        [HAProxy's limit](limits.md#validation) for that place.
      fix: Correct or shorten the value. In your own template, use the filter for that place.
    WriteFailed:
      cause: >-
        The controller cannot write a [status](conditions.md#statuses-from-templates) or an [owned object](conditions.md#owned-objects)
        that a template declares, or another client keeps deleting that object.
      fix: Follow the API server's message. After a change of `status` or `ownedResources`, apply the output of `haptic rbac`.

- text: |
    ## Ingresses, annotations and policies
  codes:
    IgnoredAnnotation:
      cause: >-
        An annotation has no effect: haptic has no use for it, it needs another one, or another annotation, Ingress or RoutePolicy takes
        precedence.
      fix: Remove it, or move it to the object that the message names. The [annotation reference](annotations.md) gives the reasons.
    LimitExceeded:
      cause: >-
        A namespace has more than 32,768 DES hashes, so some users cannot log in. Or `proxy-buffer-size` is larger than the
        limit for headers, or an [address list](../routing/access-control.md#address-lists) has too many networks.
      fix: >-
        Use [bcrypt](../routing/authentication.md#passwords) or external authentication. For headers, raise the setting `max_header_bytes`.
        For a list, merge or remove networks.
    PrivateDestination:
      cause: Requests have failed, because an ExternalName or the name in `auth-url` resolves to a private address. It ends with the first later response of a backend, or 10 minutes after the last failure.
      fix: Have the operator [allow the name or its network](../routing/access-control.md#destinations).
    UntrustedCertificate:
      cause: Requests have failed, because the server of an ExternalName or of `auth-url` has no trusted certificate for its name. It ends like `PrivateDestination`.
      fix: Correct the name, or [trust its CA](../routing/access-control.md#server-certificates).
    ReferenceNotPermitted:
      cause: An annotation or a RoutePolicy refers to an object in another namespace, or to a [private address](../routing/access-control.md#destinations).
      fix: Use an object in the same namespace, or have the operator [share it](../routing/annotations.md#other-namespaces).
    RouteClosed:
      cause: >-
        A route responds with 403, because haptic [cannot enforce](../routing/access-control.md#failures) its access control, or because its
        [declaration](routes.md) is invalid. A closed canary gets no requests. A failed route can also close others of its namespace.
      fix: Fix the cause in the message, or the object's other findings. The route then opens by itself.
    RouteUnprotected:
      cause: A route asks for access control that haptic cannot enforce, and is open because `unenforced_access_control` is `serve`.
      fix: Load a library that enforces it, or remove that setting, which closes the route.
    TargetNotServed:
      cause: A RoutePolicy has no effect on a target, because that belongs to another controller or is not served.
      fix: Check the target's class, parents and status.
    UnsupportedAnnotation:
      cause: >-
        haptic does not support an annotation, or not on this object or this version of HAProxy. If it may restrict access, the routes are
        closed by default.
      fix: Remove it, or use the replacement in the [annotation reference](annotations.md).
    UntranslatedSnippet:
      cause: An nginx snippet has a directive that haptic does not translate. If it may restrict access, the routes are closed by default.
      fix: Replace it with an annotation or with [directives that are translated](../routing/annotations.md#nginx-snippets).
    IgnoredPolicy:
      cause: >-
        A manifest has a policy that haptic cannot enforce on something that it serves: another implementation's, or one with a wrong group, kind
        or version. If it may restrict access, `haptic run` [closes its targets](../operations/standalone.md#policies-that-haptic-cannot-enforce).
      fix: Correct it, or replace it with a [RoutePolicy](../routing/route-policies.md).
    AdmittedWithErrors:
      cause: The first version of a policy has errors. The webhook [admits it](../operations/validation.md#routes-and-policies), so that its targets are not served without it.
      fix: Fix the policy's other findings.
    UnusedPolicy:
      cause: A RoutePolicy has no target, and no served route refers to it.
      fix: Name it in an `ExtensionRef` filter or in `haptic.rs/route-policy`, or set `spec.targetRefs`. See [Attaching a policy](../routing/route-policies.md#attaching-a-policy).
    WeakerAlternative:
      cause: A client can choose between a token and a login, or between the ways of `satisfy`, and one choice skips a restriction. For a token or a login, this closes the routes.
      fix: Require the same of both, or [state that it is intended](../routing/authentication.md#several-ways-in).

- text: |
    ## Gateway API

    Most of these are also the reason of a condition in the object's status. RoutePolicies and Ingresses use some of them too.
  codes:
    BackendNotFound:
      cause: A route names a Service, a port or a RoutePolicy that does not exist.
      fix: Create it, or correct the reference. The port must be a TCP port of the Service.
    Conflicted:
      cause: >-
        An older BackendTLSPolicy applies to the same Service. Or two RoutePolicies of one target or Ingress set the same field, or the target has more
        than 16 and is closed.
      fix: Remove or combine the policies, so that each field is set once.
    HostnameConflict:
      cause: >-
        Two listeners of a Gateway have the same port and host name. On a shared Gateway, it is also the status of a route whose host
        [another object has](../migration/moving-to-gateway-api.md#who-gets-a-host).
      fix: Change the port or the host name of one of them.
    Invalid:
      cause: >-
        A listener, a BackendTLSPolicy or a RoutePolicy has an invalid field. In `Programmed`, it means that no listener is valid, or that
        HAProxy cannot open a port.
      fix: Correct the field in the message. For a port, read the Events of the HAProxyTemplateConfig.
    InvalidCACertificateKind:
      cause: A CA in `spec.tls.frontend` of a Gateway is neither a ConfigMap nor a Secret.
      fix: Refer to one of these kinds.
    InvalidCACertificateRef:
      cause: A ConfigMap or Secret in `caCertificateRefs` does not exist, or has no usable `ca.crt`.
      fix: Create it, with PEM certificates in the key `ca.crt`.
    InvalidCertificateRef:
      cause: An entry in a listener's `tls.certificateRefs` is not a Secret, does not exist, or has no usable certificate and key.
      fix: Create the TLS Secret, or wait for its issuer.
    InvalidClientCertificateRef:
      cause: A Gateway's `spec.tls.backend.clientCertificateRef` is not a Secret, does not exist, or has no usable certificate and key.
      fix: Create the TLS Secret, or correct the reference.
    InvalidKind:
      cause: >-
        A backend is not a Service, a TCPRoute or TLSRoute names an ExternalName Service, an `ExtensionRef` is not a RoutePolicy, or a CA of
        a BackendTLSPolicy is neither a ConfigMap nor a Secret.
      fix: Refer to an object of the kind in the message.
    InvalidParameters:
      cause: A GatewayClass or a Gateway has a `parametersRef`, or the Gateway's class is not accepted.
      fix: Remove the `parametersRef`, because haptic has no parameters.
    InvalidRouteKinds:
      cause: A listener's `allowedRoutes.kinds` has a kind that its protocol cannot serve.
      fix: List HTTPRoute or GRPCRoute for HTTP and HTTPS, TLSRoute for TLS, and TCPRoute for TCP.
    ListenerNotUsable:
      cause: A route is attached to a listener that is not valid, or a listener with a more specific host name gets its requests.
      fix: Fix the listener, or attach the route to the more specific one.
    ListenersNotValid:
      cause: Some or all listeners of a Gateway or a ListenerSet are not valid. The message names them.
      fix: Read their conditions in `status.listeners`.
    NoMatchingListenerHostname:
      cause: No listener of the parent has a host name that matches the route's.
      fix: Correct the route's `spec.hostnames`, or the listener's `hostname`.
    NoMatchingParent:
      cause: No listener of the parent has the `sectionName` and `port` that the route names.
      fix: Correct `spec.parentRefs`.
    NoValidCACertificate:
      cause: A BackendTLSPolicy, or a listener that validates clients, has no usable CA certificate.
      fix: Fix its `caCertificateRefs`. The condition `ResolvedRefs` names the problem.
    NotAllowed:
      cause: A Gateway does not allow ListenerSets from this namespace.
      fix: Allow the namespace in the Gateway's `spec.allowedListeners`.
    NotAllowedByListeners:
      cause: No listener of the parent allows routes of this kind from this namespace.
      fix: Change the listener's `allowedRoutes`. The default allows only the Gateway's own namespace.
    ParentNotAccepted:
      cause: The Gateway of a ListenerSet is not accepted.
      fix: Fix the problem in the Gateway's status.
    PortUnavailable:
      cause: >-
        A listener's port is invalid, belongs to haptic or to another Gateway, or is not a port that a shared Gateway can use. Or all pod
        ports for Gateways are in use.
      fix: Choose another port, give each Gateway an [address](../routing/gateway-api.md#a-service-for-each-gateway), or raise `gateway_ports.count`.
    ProtocolConflict:
      cause: Two listeners of a Gateway use one port for protocols that cannot share it.
      fix: Change one of the ports.
    RefNotPermitted:
      cause: A reference to another namespace has no ReferenceGrant.
      fix: Create a ReferenceGrant in the namespace of the referenced object.
    ServiceKept:
      cause: >-
        A Gateway's Service keeps a field that Kubernetes cannot change. Or it keeps its address and serves nothing, because the
        GatewayClass is missing or belongs to another controller.
      fix: Restore the setting or the class, or delete the Service, which [releases the address](../routing/gateway-api.md#when-an-address-is-released).
    TargetNotFound:
      cause: The target of a RoutePolicy does not exist, or a policy's `sectionName` names no listener, rule or port.
      fix: Create the target, or correct `spec.targetRefs`.
    UnsupportedAddress:
      cause: An entry in a Gateway's `spec.addresses` is not an IP address.
      fix: Use the type `IPAddress` with a valid address, or remove the entry.
    UnsupportedProtocol:
      cause: >-
        A listener's protocol is unknown or differs from that of the Ingresses on a shared port, or a Service port has an unsupported
        `appProtocol`.
      fix: Use HTTP, HTTPS, TLS or TCP for a listener, and an `appProtocol` from the message for a Service.
    UnsupportedValue:
      cause: >-
        A field has no effect, or a rule or listener is skipped, because haptic does not support a value or a combination. It also reports
        that a backend's settings prevent [routing by zone](../routing/backends.md#zones-and-nodes).
      fix: Change or remove the field in the message. See the [support table](../routing/gateway-api.md#support).

- text: |
    ### Only in statuses

    These reasons appear in conditions, and have no Event.
  codes:
    AddressNotAssigned:
      cause: The Service of a Gateway, or that of the Ingresses for a shared Gateway, has no address yet.
      fix: Read the Service's Events. A Service of the type `LoadBalancer` needs a load balancer controller.
    AddressNotUsable:
      cause: A Gateway did not get an address in `spec.addresses`, or requests more than one of each IP family.
      fix: Read the Events of its Service, or remove the address.
    ConfigurationChanged:
      cause: A Gateway uses `AllowInsecureFallback`, so it accepts clients without a valid certificate.
      fix: None, if this is intended. Otherwise use `AllowValidOnly`.
    ListenersNotResolved:
      cause: Some listeners of a Gateway have unresolved references. The message names them.
      fix: Read their condition `ResolvedRefs` in `status.listeners`.
    OverlappingHostnames:
      cause: Two TLS or HTTPS listeners on one port have overlapping host names. Both are served.
      fix: None, if this is intended. Otherwise use host names that do not overlap.
    Pending:
      cause: The HAProxy pods have not applied the change, a Gateway's Service lacks a port, or its GatewayClass does not exist.
      fix: Wait. If it persists, follow the message, and read the [conditions](conditions.md#haproxytemplateconfig) of the configuration.
    UnsupportedVersion:
      cause: The Gateway API CRDs are of a release that haptic is not tested with. Their objects are still served.
      fix: Install the CRDs of a [supported release](../operations/upgrading.md#supported-versions).

- text: |
    ## Offline commands

    Only the offline commands report these as findings.
  codes:
    IgnoredClass:
      cause: haptic [ignores an Ingress](../operations/standalone.md#ingresses-of-another-class), because its class is not one of haptic's.
      fix: Set `spec.ingressClassName` to a class of haptic, unless another controller is meant to serve the Ingress.
    PathNotOpened:
      cause: A path on the command line does not exist or is not readable. The exit code is 2.
      fix: Correct the path, the link or the permissions.
    NoParent:
      cause: A route or a ListenerSet has no parent, or its parents are not in the manifests, so nothing serves it.
      fix: Correct the reference, or add the Gateway's manifest.

- text: |
    ## Migration

    Only [`haptic migrate`](../migration/migrating-from-ingress-nginx.md) reports these. Each is a difference from the old controller.
  codes:
    ErrorPage:
      cause: A client gets another error page than before, because the page is too large or the error comes from HAProxy itself.
      fix: Raise the setting `max_header_bytes`, or put the page into the setting `error_pages`.
    GlobalSettingAdded:
      cause: The generated values apply a global setting of another class to this Ingress too.
      fix: Move the key from `default_annotations` to the Ingresses of its class.
    GlobalSettingLost:
      cause: The generated values lack a global setting that this Ingress's class had.
      fix: Set it as an annotation of the Ingress.
    NewlyServed:
      cause: haptic would serve an Ingress that ingress-nginx ignores because of its class.
      fix: Delete it if it must stay unreachable, or set `spec.ingressClassName`.
    NotServed:
      cause: ingress-nginx serves an Ingress without a class, and haptic would not.
      fix: Set `spec.ingressClassName`, or make the IngressClass the default one.
    LessProtected:
      cause: >-
        The Ingress would lose access control that came from another Ingress of its host, a global setting, or a policy of another
        implementation.
      fix: Give the Ingress its own annotation or RoutePolicy before you switch over.
    MoreProtected:
      cause: The Ingress has `auth-secret` without `auth-type`. ingress-nginx ignores that, but haptic requires a password.
      fix: Remove `auth-secret`, or add `auth-type`.
    SharedBackend:
      cause: The old controller applied another Ingress's annotation to this one, because both use the same Service port.
      fix: Give both Ingresses the same annotation.
    SharedHost:
      cause: The old controller combined this Ingress with another one of the same host in a way that haptic does not.
      fix: Follow the finding's next step, which is usually to copy an annotation to this Ingress.
    UnsupportedFilter:
      cause: A route has an `ExtensionRef` filter of another implementation, so its requests get 500.
      fix: Replace it with a built-in filter or a [RoutePolicy](../routing/route-policies.md).
