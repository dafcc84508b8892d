// Package node runs a kubelet, containerd and kube-proxy in namespaces of their own. They change neither the host's
// cgroups nor its kernel parameters.
package node

import (
	"fmt"
	"path/filepath"

	"haptic.rs/cluster/control"
	"haptic.rs/cluster/network"
)

// PauseImage is the name of the image that holds a pod's namespaces.
const PauseImage = "pause"

// Config describes one node.
type Config struct {
	// Number is zero-based, and less than Nodes.
	Number, Nodes int
	Addresses     network.Addresses
	// Dir is the cluster's directory.
	Dir string
	// Program is the path of haptic-cluster. The node's programs are beside it.
	Program string
	// Registry is the address and port from which every image is pulled.
	Registry        string
	KubeletDefaults bool
	NetworkPolicies bool
}

// Name returns the name of the node with this zero-based number.
func Name(number int) string { return fmt.Sprintf("node-%d", number+1) }

// LongestSocket returns the longest socket path of a cluster's nodes. The kubelet binds it, and then renames it.
func LongestSocket(dir string, nodes int) string {
	return Config{Dir: dir, Number: nodes - 1}.path("kubelet/pod-resources/4294967295")
}

// Add creates the namespaces and files of a node, and adds its components to the control plane.
func Add(plane *control.Plane, pki *control.PKI, cfg Config) error {
	if err := cfg.writeFiles(pki); err != nil {
		return err
	}
	enter, err := cfg.createNamespaces()
	if err != nil {
		return err
	}

	name := Name(cfg.Number)
	kubeconfig := "--kubeconfig=" + plane.Kubeconfig()
	add := func(program string, flags ...string) {
		plane.Add(filepath.Base(program)+"-"+name, enter, append([]string{cfg.program(program)}, flags...))
	}

	add("containerd", "--config="+cfg.path("containerd.toml"))
	add("kubelet", kubeconfig, "--config="+cfg.path("kubelet.json"), "--root-dir="+cfg.path("kubelet"),
		"--node-ip="+cfg.Addresses.Node(cfg.Number).String(),
		"--node-labels=topology.kubernetes.io/region=local,topology.kubernetes.io/zone=zone-"+name)
	add("kube-proxy", kubeconfig, "--proxy-mode=nftables", "--iptables-min-sync-period=100ms",
		"--cluster-cidr="+cfg.Addresses.Pods.String(), "--nodeport-addresses="+cfg.Addresses.Nodes.String(),
		"--healthz-bind-address=127.0.0.1:10256", "--metrics-bind-address=127.0.0.1:10249", "--oom-score-adj=0",
		// These are host-wide kernel parameters.
		"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
	if cfg.NetworkPolicies {
		add("../kube-router", kubeconfig, "--run-firewall", "--run-router=false", "--run-service-proxy=false",
			"--enable-cni=false", "--service-cluster-ip-range="+cfg.Addresses.Services.String())
	}
	return nil
}

// path returns the path of a file in the node's directory.
func (c Config) path(name string) string { return filepath.Join(c.Dir, "nodes", Name(c.Number), name) }

func (c Config) program(name string) string { return filepath.Join(filepath.Dir(c.Program), name) }
