// Package network connects the nodes. The first node is the cluster's own network namespace, and has a bridge. Each other
// node has a namespace that is attached to the bridge. CNI plugins attach the pods to their node.
//
//	pod ── node-1 (br0, with the control plane) ── veth ── node-2 (eth0) ── pod
package network

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"
)

const bridge = "br0"

// SetUp creates the network of the first node in the current namespace, which must be new.
func (a Addresses) SetUp(nodes int) error {
	// Without its own hardware address, the bridge takes the lowest one of its ports, and loses packets when that changes.
	commands := []string{"link add " + bridge + " address 02:00:0a:57:00:01 type bridge"}
	commands = append(commands, a.configure(bridge, 0, nodes)...)
	// Packets only reach the rules of kube-proxy if they have a route.
	for _, virtual := range []netip.Prefix{a.Services, a.LoadBalancers} {
		commands = append(commands, fmt.Sprintf("route add %s dev %s src %s", virtual, bridge, a.Node(0)))
	}

	if err := enableRouting(); err != nil {
		return err
	}
	if err := runIP(commands); err != nil {
		return err
	}
	return a.setUpRetransmits()
}

// Attach gives the network namespace of a process a link to the bridge.
func Attach(number, pid int) error {
	return runIP([]string{
		fmt.Sprintf("link add node%d type veth peer name eth0 netns %d", number+1, pid),
		fmt.Sprintf("link set node%d master %s up", number+1, bridge),
	})
}

// Join configures the link that Attach has given to the current namespace.
func (a Addresses) Join(number, nodes int) error {
	if err := enableRouting(); err != nil {
		return err
	}
	return runIP(append(a.configure("eth0", number, nodes), fmt.Sprintf("route add %s via %s", a.Everything(), a.Node(0))))
}

// configure returns the commands that give a node its address, and the routes to the pods of the others.
func (a Addresses) configure(link string, number, nodes int) []string {
	address := fmt.Sprintf("address add %s/%d dev %s", a.Node(number), a.Nodes.Bits(), link)
	if a.Is6() {
		address += " nodad"
	}

	commands := []string{"link set lo up", address, "link set " + link + " up"}
	for other := range nodes {
		if other != number {
			commands = append(commands, fmt.Sprintf("route add %s via %s", a.PodsOf(other), a.Node(other)))
		}
	}
	return commands
}

// enableRouting sets kernel parameters of the current network namespace.
func enableRouting() error {
	for key, value := range map[string]string{
		"ipv4/ip_forward":                  "1",
		"ipv4/conf/all/send_redirects":     "0",
		"ipv4/conf/default/send_redirects": "0",
		"ipv4/conf/all/rp_filter":          "0",
		"ipv4/conf/default/rp_filter":      "0",
		"ipv6/conf/all/forwarding":         "1",
		"ipv6/conf/default/accept_dad":     "0",
		// The first node must not translate the packets that its bridge passes between two others.
		"bridge/bridge-nf-call-iptables":  "0",
		"bridge/bridge-nf-call-ip6tables": "0",
	} {
		// A kernel may lack IPv6 or bridge netfilter.
		if err := os.WriteFile("/proc/sys/net/"+key, []byte(value), 0o644); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("set net/%s to %s: %w", key, value, err)
		}
	}
	return nil
}

func runIP(commands []string) error {
	return feed(strings.Join(commands, "\n")+"\n", "ip", "-batch", "-")
}

func nft(rules string) error { return feed(rules, "nft", "-f", "-") }

func feed(input, program string, arguments ...string) error {
	command := exec.Command(program, arguments...)
	command.Stdin = strings.NewReader(input)
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("run %s: %w: %s", program, err, strings.TrimSpace(string(output)))
	}
	return nil
}
