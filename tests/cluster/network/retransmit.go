package network

import "fmt"

// retransmitTable drops the first SYN from this namespace to a Service if kube-proxy's rules did not translate it.
//
// A packet that passes a Service's chain while kube-proxy replaces it can miss both the old and the new verdict map. It
// would be rejected, and a test under load would count a failed request. Its retransmission is translated. A Service
// without endpoints still refuses the connection, one second later.
const retransmitTable = `
table %[1]s haptic-retransmit {
	set dropped { typeof %[1]s daddr . tcp dport . tcp sport; flags dynamic; timeout 5s; }
	chain output {
		type filter hook output priority filter - 5;
		%[1]s daddr . tcp dport . tcp sport @dropped accept
		%[1]s daddr { %[2]s, %[3]s } tcp flags == syn add @dropped { %[1]s daddr . tcp dport . tcp sport } drop
	}
}
`

func (a Addresses) setUpRetransmits() error {
	return nft(fmt.Sprintf(retransmitTable, a.Family(), a.Services, a.LoadBalancers))
}
