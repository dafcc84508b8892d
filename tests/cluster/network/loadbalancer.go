package network

import "fmt"

// unassignedTable resets the connections to the pool that kube-proxy did not translate. They would otherwise hang, even
// after kube-proxy has added the address, because only a connection's first packet is translated.
const unassignedTable = `
table %[1]s haptic-load-balancers {
	chain forward {
		type filter hook forward priority filter;
		%[1]s daddr %[2]s meta l4proto tcp reject with tcp reset
	}
	chain output {
		type filter hook output priority filter;
		%[1]s daddr %[2]s meta l4proto tcp reject with tcp reset
	}
}
`

// SetUpLoadBalancers prepares the pool of addresses for LoadBalancer Services, which kube-proxy translates.
func (a Addresses) SetUpLoadBalancers() error {
	return nft(fmt.Sprintf(unassignedTable, a.Family(), a.LoadBalancers))
}
