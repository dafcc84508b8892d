// haptic-pod is the small helper binary of haptic-cluster. It is the init process of a PID namespace, the wrapper of the
// container runtime and the demo backend. It is not meant to be run by hand.
package main

import (
	"fmt"
	"os"

	"haptic.rs/cluster/demo"
	"haptic.rs/cluster/runtime"
)

func main() {
	args := os.Args[1:]
	switch {
	case len(args) >= 4 && args[0] == "runtime":
		fmt.Fprintln(os.Stderr, runtime.Run(args[1], args[2], args[3:]))
		os.Exit(1)
	case len(args) == 1 && args[0] == "pause":
		os.Exit(runInit("0", nil))
	case len(args) >= 3 && args[0] == "first":
		os.Exit(runInit(args[1], args[2:]))
	case len(args) == 1 && args[0] == "demo":
		os.Exit(demo.Run())
	}
	fmt.Fprintln(os.Stderr, "usage: haptic-pod runtime DIR ARGS… | pause | first DESCRIPTORS PROGRAM ARGS… | demo")
	os.Exit(2)
}
