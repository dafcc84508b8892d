package node

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"haptic.rs/cluster/control"
	"haptic.rs/cluster/network"
	"haptic.rs/cluster/runtime"
)

const containerdConfig = `version = 3
root = "%[1]s/containerd"
state = "%[2]s"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.nri.v1.nri"]

[plugins."io.containerd.cri.v1.images"]
use_local_image_pull = true
pinned_images = {sandbox = "%[4]s:1"}
registry = {config_path = "%[1]s/registries"}

[plugins."io.containerd.cri.v1.runtime"]
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
max_container_log_line_size = -1
cni = {bin_dirs = ["%[3]s"], conf_dir = "%[1]s/cni"}

[plugins."io.containerd.cri.v1.runtime".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
runtime_path = "%[3]s/containerd-shim-runc-v2"
options = {BinaryName = "%[1]s/runtime"}
`

const podNetwork = `{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "ptp", "ipam": {"type": "host-local", "subnet": "%s", "routes": [{"dst": "%s"}]}},
  {"type": "portmap", "backend": "nftables", "capabilities": {"portMappings": true}}
]}
`

func (c Config) writeFiles(pki *control.PKI) error {
	kubelet, err := json.Marshal(c.kubeletConfig(pki))
	if err != nil {
		return err
	}
	// The supervisor reads the containers' PID files in it.
	state := filepath.Join(c.Dir, "run", Name(c.Number))

	for name, content := range map[string]string{
		"kubelet.json":                   string(kubelet),
		"containerd.toml":                fmt.Sprintf(containerdConfig, c.path(""), state, filepath.Dir(c.Program), PauseImage),
		"cni/pods.conflist":              fmt.Sprintf(podNetwork, c.Addresses.PodsOf(c.Number), c.Addresses.Everything()),
		"registries/_default/hosts.toml": fmt.Sprintf("server = \"http://%s\"\n", c.Registry),
		"resolv.conf":                    fmt.Sprintf("nameserver %s\n", c.Addresses.DNSService()),
		"runtime":                        fmt.Sprintf("#!/bin/sh\nexec '%s' runtime '%s' %s \"$@\"\n", c.program("haptic-pod"), c.Dir, Name(c.Number)),
	} {
		if err := os.MkdirAll(filepath.Dir(c.path(name)), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(c.path(name), []byte(content), 0o644); err != nil {
			return err
		}
	}
	return os.Chmod(c.path("runtime"), 0o755)
}

func (c Config) kubeletConfig(pki *control.PKI) map[string]any {
	config := map[string]any{
		"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
		"clusterDNS": []any{c.Addresses.DNSService()}, "clusterDomain": network.ClusterDomain, "resolvConf": c.path("resolv.conf"),
		"address": c.Addresses.Node(c.Number), "healthzPort": 0,
		"tlsCertFile": pki.Certificate(Name(c.Number)), "tlsPrivateKeyFile": pki.Key(Name(c.Number)),
		"authentication": map[string]any{"x509": map[string]any{"clientCAFile": pki.Certificate("ca")}},
		"authorization":  map[string]any{"mode": "AlwaysAllow"},
		"podLogsDir":     runtime.LogDir(c.Dir, Name(c.Number)), "containerLogMaxSize": "4Gi", "volumePluginDir": c.path("volume-plugins"),

		// The node leaves the host as it is.
		"cgroupsPerQOS": false, "enforceNodeAllocatable": []string{}, "failCgroupV1": false, "failSwapOn": false,
		"protectKernelDefaults": true, "oomScoreAdj": 0, "makeIPTablesUtilChains": false,

		// The host's other work must evict no pod, and tests start many pods at once.
		"evictionHard": map[string]string{"memory.available": "1Mi"}, "imageGCHighThresholdPercent": 100,
		"localStorageCapacityIsolation": false, "maxPods": 500, "registryPullQPS": 0, "serializeImagePulls": false,
	}
	if !c.KubeletDefaults {
		config["syncFrequency"] = "2s"
		config["featureGates"] = map[string]bool{"KubeletCrashLoopBackOffMax": true}
		config["crashLoopBackOff"] = map[string]string{"maxContainerRestartPeriod": "2s"}
	}
	return config
}
