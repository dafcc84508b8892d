// Package component contains CoreDNS, which is linked into this binary. It runs in its own process, started
// with `haptic-cluster component NAME FLAGS…`.
//
// The control package chooses its flags.
package component

import (
	"fmt"
	"os"
)

// Run runs the named component in this process and returns its exit code.
func Run(name string, args []string) int {
	switch name {
	case "coredns":
		return coreDNS(args)
	default:
		fmt.Fprintf(os.Stderr, "unknown component %q; expected coredns\n", name)
		return 2
	}
}
