package network

import (
	"fmt"
	"net/netip"
)

// ClusterDomain is the DNS suffix of Services.
const ClusterDomain = "cluster.local"

// MaxNodes is the number of nodes that have a range for their pods.
const MaxNodes = 9

// Addresses has the ranges of a cluster. Every cluster has its own network namespace, so all can use the same ones.
type Addresses struct {
	Nodes, Pods, Services, LoadBalancers netip.Prefix
}

// The ranges of a cluster with one address family.
var (
	IPv4 = parseAddresses("10.87.0.0/24", "10.88.0.0/16", "10.96.0.0/16", "10.99.0.0/16")
	IPv6 = parseAddresses("fd87::/64", "fd88::/48", "fd96::/112", "fd99::/112")
)

func parseAddresses(nodes, pods, services, loadBalancers string) Addresses {
	parse := netip.MustParsePrefix
	return Addresses{Nodes: parse(nodes), Pods: parse(pods), Services: parse(services), LoadBalancers: parse(loadBalancers)}
}

// Is6 reports whether the cluster has IPv6 only.
func (a Addresses) Is6() bool { return a.Nodes.Addr().Is6() }

// Node returns the address of the node with this zero-based number. The first node also has the control plane.
func (a Addresses) Node(number int) netip.Addr { return nth(a.Nodes, 1+number) }

// PodsOf returns the range of a node's pods.
func (a Addresses) PodsOf(number int) netip.Prefix {
	if a.Is6() {
		return netip.MustParsePrefix(fmt.Sprintf("fd88:0:0:%d::/64", number))
	}
	return netip.MustParsePrefix(fmt.Sprintf("10.88.%d.0/20", 16*number))
}

// APIService returns the address of the Service `kubernetes`.
func (a Addresses) APIService() netip.Addr { return nth(a.Services, 1) }

// DNSService returns the address of the Service `kube-dns`.
func (a Addresses) DNSService() netip.Addr { return nth(a.Services, 10) }

// Everything returns the range of all addresses of the family.
func (a Addresses) Everything() netip.Prefix { return netip.PrefixFrom(a.Nodes.Addr(), 0).Masked() }

// Family returns the name of the family in nftables.
func (a Addresses) Family() string {
	if a.Is6() {
		return "ip6"
	}
	return "ip"
}

func nth(prefix netip.Prefix, number int) netip.Addr {
	address := prefix.Addr()
	for range number {
		address = address.Next()
	}
	return address
}
