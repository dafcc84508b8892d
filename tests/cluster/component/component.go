// Package component contains etcd and CoreDNS, which are linked into this binary. Each runs in its own process, started
// with `haptic-cluster component NAME FLAGS…`.
//
// The control package chooses their flags.
package component

import (
	"fmt"
	"os"
)

// Run runs the named component in this process and returns its exit code.
func Run(name string, args []string) int {
	switch name {
	case "etcd":
		return etcd(args)
	case "coredns":
		return coreDNS(args)
	default:
		fmt.Fprintf(os.Stderr, "unknown component %q; expected etcd or coredns\n", name)
		return 2
	}
}
