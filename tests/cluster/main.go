// haptic-cluster runs a real Kubernetes cluster on one machine, in namespaces of its own, for haptic's tests. See
// docs/development/testing.md#the-test-cluster.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"runtime"

	"haptic.rs/cluster/command"
	"haptic.rs/cluster/component"
	"haptic.rs/cluster/demo"
	"haptic.rs/cluster/node"
	"haptic.rs/cluster/supervisor"
)

const usage = `usage:
  haptic-cluster up --dir DIR [--images FILE.json] [--nodes N]             start a cluster
                    [--load-balancers] [--ipv6] [--kubelet-defaults]
                    [--network-policies] [--memory-limits] [--detach]
  haptic-cluster down --dir DIR                                            stop a detached cluster
  haptic-cluster ctl --dir DIR COMMAND                                     control a running cluster
  haptic-cluster kubectl ARGS…                                             run the matching kubectl
  haptic-cluster demo                                                      run the demo backend on $PORT
`

// The cluster is killed when the thread that started it exits, so that must be the main thread. Only init is guaranteed
// to run on it.
func init() { runtime.LockOSThread() }

func main() {
	os.Exit(run(os.Args[1:]))
}

func run(args []string) int {
	if len(args) == 0 {
		fmt.Fprint(os.Stderr, usage)
		return 2
	}
	switch name, rest := args[0], args[1:]; {
	case name == "up":
		return command.Up(rest)
	case name == "down":
		return command.Down(rest)
	case name == "ctl":
		return command.Ctl(rest)
	case name == "kubectl":
		return command.Kubectl(rest)
	case name == "demo":
		return demo.Run()
	case name == "component" && len(rest) > 0:
		return component.Run(rest[0], rest[1:])
	case name == "node" && len(rest) == 1:
		fmt.Fprintln(os.Stderr, node.Hold(rest[0]))
		return 1
	case name == "inside" && len(rest) == 1:
		var cfg supervisor.Config
		if err := json.Unmarshal([]byte(rest[0]), &cfg); err != nil {
			fmt.Fprintf(os.Stderr, "read the cluster's configuration: %v\n", err)
			return 2
		}
		return supervisor.Run(cfg)
	default:
		fmt.Fprint(os.Stderr, usage)
		return 2
	}
}
