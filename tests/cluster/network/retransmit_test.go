package network

import (
	"net"
	"testing"
	"time"
)

// Like kube-proxy's rules, but every other SYN misses the translation.
const lossyService = `
table ip service {
	chain translate {
		type nat hook output priority -100;
		ip daddr 10.96.0.5 numgen inc mod 2 1 dnat to 10.87.0.1
	}
	chain refuse {
		type filter hook output priority filter;
		ip daddr 10.96.0.5 reject
	}
}
`

func TestConnectionSurvivesAMissedTranslation(t *testing.T) {
	enterNewCluster(t)
	if err := nft(lossyService); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "10.87.0.1:80")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	connection, err := net.DialTimeout("tcp", "10.96.0.5:80", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	connection.Close()
}
