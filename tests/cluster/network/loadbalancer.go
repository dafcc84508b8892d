package network

import (
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
)

// LoadBalancerRange is the pool of addresses for LoadBalancer Services. kube-proxy translates them.
const LoadBalancerRange = "10.99.0.0/16"

// unassignedTable resets the connections to the pool that kube-proxy did not translate. They would otherwise hang, even
// after kube-proxy has added the address, because only a connection's first packet is translated.
const unassignedTable = `
table ip haptic-load-balancers {
	chain forward {
		type filter hook forward priority filter;
		ip daddr %[1]s meta l4proto tcp reject with tcp reset
	}
	chain output {
		type filter hook output priority filter;
		ip daddr %[1]s meta l4proto tcp reject with tcp reset
	}
}
`

// SetUpLoadBalancers makes LoadBalancerRange reachable. SetUp must have run.
func SetUpLoadBalancers() error {
	link, err := netlink.LinkByName(bridge)
	if err != nil {
		return fmt.Errorf("find the bridge %s: %w", bridge, err)
	}
	if err := routeToProxy(link, LoadBalancerRange); err != nil {
		return err
	}
	return nft(fmt.Sprintf(unassignedTable, LoadBalancerRange))
}

// routeToProxy adds a route for a range of virtual addresses. Packets only reach kube-proxy's rules if they have one.
func routeToProxy(link netlink.Link, addresses string) error {
	_, destination, err := net.ParseCIDR(addresses)
	if err != nil {
		return fmt.Errorf("parse the range %s: %w", addresses, err)
	}
	route := &netlink.Route{LinkIndex: link.Attrs().Index, Dst: destination, Src: net.ParseIP(Gateway)}
	if err := netlink.RouteAdd(route); err != nil {
		return fmt.Errorf("add a route to %s: %w", addresses, err)
	}
	return nil
}
