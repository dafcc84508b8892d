package network

import "fmt"

// retransmitTable drops the first SYN from this namespace to a Service if kube-proxy's rules did not translate it.
//
// A packet that passes a Service's chain while kube-proxy replaces it can miss both the old and the new verdict map. It
// would be rejected, and a test under load would count a failed request. Its retransmission is translated. A Service
// without endpoints still refuses the connection, one second later.
const retransmitTable = `
table ip haptic-retransmit {
	set dropped { type ipv4_addr . inet_service . inet_service; flags dynamic; timeout 5s; }
	chain output {
		type filter hook output priority filter - 5;
		ip daddr . tcp dport . tcp sport @dropped accept
		ip daddr { %s, %s } tcp flags == syn add @dropped { ip daddr . tcp dport . tcp sport } drop
	}
}
`

func setUpRetransmits() error {
	return nft(fmt.Sprintf(retransmitTable, ServiceRange, LoadBalancerRange))
}
