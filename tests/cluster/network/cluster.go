// Package network sets up the cluster network inside the cluster's network namespace. It has one bridge, and each pod
// has a namespace that is attached to the bridge by a veth pair.
//
//	pod's eth0 (10.88.x.y/32) ── veth ── br0 (10.88.0.1) ── kube-proxy's rules ── other pods, Services, this namespace
package network

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
)

// The cluster's addresses. Every cluster has its own network namespace, so they can all use the same ones.
const (
	PodRange       = "10.88.0.0/16"
	ServiceRange   = "10.96.0.0/16"
	Gateway        = "10.88.0.1"
	FirstService   = "10.96.0.1"
	DNSService     = "10.96.0.10"
	ClusterDomain  = "cluster.local"
	bridge         = "br0"
	lastNodeOctet  = 9
	firstPodOffset = 10
)

// NodeAddress returns the address of the node with the given zero-based index.
func NodeAddress(number int) string {
	return fmt.Sprintf("10.88.0.%d", 1+number)
}

// MaxNodes is the number of available node addresses.
const MaxNodes = lastNodeOctet

// SetUp creates the cluster network in the current namespace, which must be new.
func SetUp(nodes int) error {
	for key, value := range map[string]string{
		"net/ipv4/ip_forward": "1",
		// Services only work if pod traffic is routed through this namespace, so do not send ICMP redirects.
		"net/ipv4/conf/all/send_redirects":     "0",
		"net/ipv4/conf/default/send_redirects": "0",
		"net/ipv4/conf/all/rp_filter":          "0",
		"net/ipv4/conf/default/rp_filter":      "0",
	} {
		if err := setSysctl(key, value); err != nil {
			return err
		}
	}
	// Disable bridge netfilter if it is loaded. It would drop packets that a pod sends to itself through a Service.
	for _, key := range []string{"net/bridge/bridge-nf-call-iptables", "net/bridge/bridge-nf-call-ip6tables"} {
		if err := setSysctl(key, "0"); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if err := up("lo"); err != nil {
		return err
	}
	attributes := netlink.NewLinkAttrs()
	attributes.Name = bridge
	// Otherwise the bridge takes the lowest address of its ports. When that changes, pods lose packets to their gateway.
	attributes.HardwareAddr = net.HardwareAddr{0x02, 0, 10, 88, 0, 1}
	if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attributes}); err != nil {
		return fmt.Errorf("add the bridge %s: %w", bridge, err)
	}
	link, err := netlink.LinkByName(bridge)
	if err != nil {
		return fmt.Errorf("find the bridge %s: %w", bridge, err)
	}
	for node := range nodes {
		address, err := netlink.ParseAddr(NodeAddress(node) + "/16")
		if err != nil {
			return fmt.Errorf("parse the address of node %d: %w", node, err)
		}
		if err := netlink.AddrAdd(link, address); err != nil {
			return fmt.Errorf("configure %s with address %s: %w", bridge, address, err)
		}
	}
	if err := up(bridge); err != nil {
		return err
	}
	if err := routeToProxy(link, ServiceRange); err != nil {
		return err
	}
	if err := setUpHairpins(); err != nil {
		return err
	}
	if err := setUpRetransmits(); err != nil {
		return err
	}
	return setUpHostPorts()
}

func up(name string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find the interface %s: %w", name, err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("set the interface %s up: %w", name, err)
	}
	return nil
}

// setSysctl sets a sysctl in the current network namespace. The key may use slashes or dots.
func setSysctl(key, value string) error {
	path := "/proc/sys/" + key
	if !strings.Contains(key, "/") {
		path = "/proc/sys/" + strings.ReplaceAll(key, ".", "/")
	}
	if err := os.WriteFile(path, []byte(value), 0o644); err != nil {
		return fmt.Errorf("set %s to %s: %w", key, value, err)
	}
	return nil
}
