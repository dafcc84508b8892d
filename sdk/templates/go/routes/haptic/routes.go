package haptic

// This file reads the route list. `haptic docs plugins/routes` describes its fields. One that the list omits has its zero
// value. The list may gain fields, which are ignored, and values.

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// RoutesPath is the path of the route list among a request's files.
const RoutesPath = "routes.v1.jsonl"

// ChangedRoutesPath is the path of the changed lines, each after its number. Without it, all routes count as changed.
const ChangedRoutesPath = "routes.v1.changed"

// maxNameCharacters limits a route's name, so that tenants' long paths do not exhaust the plugin's output limit.
const maxNameCharacters = 120

// Route is one host and one match, with its effective policy.
type Route struct {
	// Owner is the object that declares the route. A route of the configuration itself has none.
	Owner *RouteOwner
	// Listener is nil on the ports of the Ingresses.
	Listener *RouteListener
	// Class is the name of its IngressClass or GatewayClass.
	Class string
	// Host is a name or a wildcard. It is empty for any host.
	Host string
	// Protocol is http, grpc, tls or tcp.
	Protocol string
	Match    RouteMatch
	// Action is forward, redirect, respond, closed, error or conflict.
	Action   string
	Backends []RouteBackend
	TLS      RouteTLS
	Access   RouteAccess
	Limits   RouteLimits
	// Rewrites has path and host if they may differ at the backend.
	Rewrites []string
	// Options are the merged options that are set, under the names of RoutePolicy's fields.
	Options map[string]any
	// Skipped means that a validator has rejected the route. It is listed only to be reviewed again.
	Skipped bool
	line    int
}

// RouteOwner is the object that declares a route.
type RouteOwner struct {
	Kind, Namespace, Name string
	// Created is its creationTimestamp. An older object has a smaller text.
	Created string
	Labels  map[string]string
	// Annotations is nil unless the operator has named annotations in validators.
	Annotations map[string]string
	// Both are nil unless the configuration watches namespaces.
	NamespaceLabels, NamespaceAnnotations map[string]string
}

// RouteListener is the listener that a route is attached to.
type RouteListener struct {
	Name string
	// Gateway is NAMESPACE/NAME, for a listener of a Gateway.
	Gateway string
	// Port is a number as text, or http or https for a shared port.
	Port string
}

// RouteMatch describes the requests that a route takes.
type RouteMatch struct {
	// Type is exact, prefix, begin, regex or any.
	Type       string
	Path       string
	IgnoreCase bool
	// Conditions are further tests, such as "method POST".
	Conditions []string
}

// RouteBackend is a backend of a route. Only those of the bundled libraries name a Service.
type RouteBackend struct {
	Name                     string
	Weight                   uint64
	Namespace, Service, Port string
	// PortNumber is the number of the Service's port, or 0 if it is unknown.
	PortNumber uint16
	// Role is mirror or errors. It is empty for an ordinary backend.
	Role string
	// Verified is true if HAProxy uses TLS to it, and verifies its certificate.
	Verified bool
}

// RouteTLS describes the encryption of a route's connections.
type RouteTLS struct {
	// Certificate is own, other or default. It is empty without TLS.
	Certificate string
	// Valid means that this certificate names the host.
	Valid bool
	// Hosts are all host names in the spec.tls of an Ingress.
	Hosts []string
	// Pending means that the owner names a Secret for the host that is not in use yet.
	Pending               bool
	Required, Passthrough bool
}

// RouteAccess is the access control of a route. Only Login and Networks are guarantees.
type RouteAccess struct {
	// Login means that every request needs credentials to reach a backend.
	Login bool
	// Networks are the only ones that reach a backend without credentials. Empty with Login, and if any client can.
	Networks []string
	// Methods are of password, apiKey, jwt, oidc, external and clientCertificate.
	Methods            []string
	Plugins, Firewalls []string
}

// RouteLimits are the limits of a route.
type RouteLimits struct {
	Rates                                  []RouteRate
	SharedRate                             bool
	Connections, BodyBytes, BytesPerSecond uint64
}

// RouteRate is a rate limit of one client in one pod.
type RouteRate struct {
	PerSecond float64
	Burst     uint64
}

// Routes yields the routes one by one. It stops with an error if the operator has not enabled the list, or at a line
// that is not a route.
func (r RenderedOutput) Routes() iter.Seq2[Route, error] {
	return func(yield func(Route, error) bool) {
		index := slices.IndexFunc(r.Files, func(file File) bool { return file.Path == RoutesPath })
		if index < 0 {
			yield(Route{}, errors.New("the request has no route list; set `routes: v1` on this plugin's entry in `validators`"))
			return
		}
		for line := range r.Files[index].Lines() {
			route, err := parseRoute(line)
			if !yield(route, err) || err != nil {
				return
			}
		}
	}
}

// ChangedRoutes yields the routes that have changed since the last request, or that had a finding in it, with all other
// routes of their hosts. The plugin must report each violation in them, because other routes are not marked again.
func (r RenderedOutput) ChangedRoutes() iter.Seq2[Route, error] {
	index := slices.IndexFunc(r.Files, func(file File) bool { return file.Path == ChangedRoutesPath })
	if index < 0 {
		return r.Routes()
	}
	return func(yield func(Route, error) bool) {
		for line := range r.Files[index].Lines() {
			prefix, text, _ := bytes.Cut(line.Text, []byte(" "))
			if number, err := strconv.Atoi(string(prefix)); err == nil {
				line = Line{Number: number, Text: text}
			}
			route, err := parseRoute(line)
			if !yield(route, err) || err != nil {
				return
			}
		}
	}
}

func parseRoute(line Line) (Route, error) {
	route := Route{line: line.Number}
	if json.Unmarshal(line.Text, &route) != nil || route.Action == "" {
		const format = "line %d of %s is not a route; `haptic render --routes` prints a valid list"
		return Route{}, fmt.Errorf(format, line.Number, RoutesPath)
	}
	return route, nil
}

// IsPublic returns whether any client can reach a backend without credentials. The action error counts, because such a
// route forwards requests as soon as its Service exists.
func (r Route) IsPublic() bool {
	return (r.Action == "forward" || r.Action == "error") && !r.Access.Login && len(r.Access.Networks) == 0
}

// IsUnder returns whether the route takes only paths below directory, which must end with a slash. A regular
// expression never counts, because it can take any path, however it starts.
func (r Route) IsUnder(directory string) bool {
	switch r.Match.Type {
	case "exact", "begin":
		return strings.HasPrefix(r.Match.Path, directory)
	case "prefix":
		return strings.HasPrefix(r.Match.Path+"/", directory)
	}
	return false
}

// RewritesPath returns whether the backend may get another path than the one that the route matches.
func (r Route) RewritesPath() bool {
	return slices.Contains(r.Rewrites, "path")
}

// HasLabel returns whether the owner has this label with this value.
func (r Route) HasLabel(name, value string) bool {
	if r.Owner == nil {
		return false
	}
	actual, found := r.Owner.Labels[name]
	return found && actual == value
}

// Position returns the position for [Report.Errorf] and [Report.Warnf] that puts a finding on the route's owner.
func (r Route) Position() Position {
	return Position{RoutesPath, r.line, 1}
}

// String returns the host and the path, shortened and without control characters, which suits a message.
func (r Route) String() string {
	host := r.Host
	if host == "" {
		host = "*"
	}
	name := []rune(host + r.Match.Path)
	if len(name) > maxNameCharacters {
		name = append(name[:maxNameCharacters], '…')
	}
	for index, character := range name {
		if unicode.IsControl(character) {
			name[index] = unicode.ReplacementChar
		}
	}
	return string(name)
}
