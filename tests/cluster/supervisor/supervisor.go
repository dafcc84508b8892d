// Package supervisor is the main process inside the cluster's namespaces. It starts, supervises and stops everything
// else.
//
//	up (host) ──▶ haptic-pod first (init) ──▶ supervisor ──▶ control plane, registry, nodes, proxies
package supervisor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/klog/v2"

	"haptic.rs/cluster/control"
	"haptic.rs/cluster/image"
	"haptic.rs/cluster/loadbalancer"
	"haptic.rs/cluster/network"
	"haptic.rs/cluster/node"
	"haptic.rs/cluster/proxy"
	"haptic.rs/cluster/runtime"
)

// Config is passed from the host process as JSON.
type Config struct {
	Dir    string `json:"dir"`
	Images string `json:"images"`
	Nodes  int    `json:"nodes"`
	// Program and Pod are the paths of haptic-cluster and haptic-pod.
	Program string `json:"program"`
	Pod     string `json:"pod"`
	Assets  string `json:"assets"`
	// LoadBalancers enables the address allocator for LoadBalancer Services.
	LoadBalancers bool `json:"loadBalancers"`
	IPv6          bool `json:"ipv6"`
	// KubeletDefaults keeps the kubelet's own intervals for volumes and restarts.
	KubeletDefaults bool `json:"kubeletDefaults"`
	// NetworkPolicies runs kube-router on each node.
	NetworkPolicies bool `json:"networkPolicies"`
	// Cgroup is the cluster's own cgroup. If it is empty, memory limits are not enforced.
	Cgroup string `json:"cgroup"`
}

// Ready is the JSON line that describes how to reach the cluster.
type Ready struct {
	Ready      bool   `json:"ready"`
	Kubeconfig string `json:"kubeconfig"`
	APIServer  string `json:"apiServer"`
	Proxy      string `json:"proxy"`
	Dir        string `json:"dir"`
}

// Listener descriptors inherited from the host process.
const (
	APIDescriptor   = 3
	ProxyDescriptor = 4
	Descriptors     = 2
)

// startTimeout limits how long the cluster may take to become ready.
const startTimeout = 2 * time.Minute

type cluster struct {
	cfg       Config
	started   time.Time
	addresses network.Addresses
	plane     *control.Plane
	api       net.Listener
	proxy     net.Listener
}

// Run runs the cluster until it receives a signal or a shutdown command.
func Run(cfg Config) int {
	c := &cluster{cfg: cfg, started: time.Now(), addresses: network.IPv4}
	if cfg.IPv6 {
		c.addresses = network.IPv6
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	err := c.start(ctx, stop)
	if err == nil {
		<-ctx.Done()
	}
	stopped := ctx.Err() != nil
	if c.plane != nil {
		c.plane.Stop()
	}
	_ = os.Remove(control.Socket(cfg.Dir))
	if err != nil && !stopped {
		c.log("error: " + err.Error())
		return 1
	}
	c.log("stopped")
	return 0
}

func (c *cluster) log(line string) {
	fmt.Fprintf(os.Stderr, "cluster: %5.1f s  %s\n", time.Since(c.started).Seconds(), line)
}

func (c *cluster) start(ctx context.Context, stop func()) error {
	startCtx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	images, err := image.Load(c.cfg.Images, c.builtIn())
	if err != nil {
		return err
	}
	logFile, err := os.Create(filepath.Join(c.cfg.Dir, "logs", "supervisor.log"))
	if err != nil {
		return fmt.Errorf("create the supervisor's log: %w", err)
	}
	klog.LogToStderr(false)
	klog.SetOutput(logFile)
	if c.api, err = inherit(APIDescriptor); err != nil {
		return err
	}
	if c.proxy, err = inherit(ProxyDescriptor); err != nil {
		return err
	}
	if err := c.mountRunDir(); err != nil {
		return err
	}
	if err := c.prepare(images); err != nil {
		return err
	}

	c.log("created the network, certificates and nodes; starting containerd, etcd and kube-apiserver")
	if err := c.plane.StartServers(startCtx); err != nil {
		return err
	}
	c.log("kube-apiserver is ready; starting the other components")
	if err := c.plane.StartClients(); err != nil {
		return err
	}
	client, err := c.client()
	if err != nil {
		return err
	}
	if err := createDNSService(startCtx, client, c.addresses); err != nil {
		return err
	}
	if c.cfg.LoadBalancers {
		if err := c.addresses.SetUpLoadBalancers(); err != nil {
			return err
		}
		go loadbalancer.Run(ctx, client, c.addresses.LoadBalancers)
	}

	ready, err := c.serveHostListeners()
	if err != nil {
		return err
	}
	pids := func(namespace, pod string) (any, error) { return runtime.Processes(c.cfg.Dir, namespace, pod) }
	if err := c.plane.ServeSocket(ctx, pids, stop); err != nil {
		return err
	}
	c.log("waiting for the nodes, kube-proxy and DNS")
	if err := c.awaitServices(startCtx, client); err != nil {
		return err
	}
	c.log("ready")
	return json.NewEncoder(os.Stdout).Encode(ready)
}

// prepare creates the network, the certificates, the registry and the nodes' namespaces, but starts no component.
func (c *cluster) prepare(images *image.Table) error {
	if err := c.addresses.SetUp(c.cfg.Nodes); err != nil {
		return err
	}

	var names []string
	for number := range c.cfg.Nodes {
		names = append(names, node.Name(number))
	}
	pki, err := control.NewPKI(filepath.Join(c.cfg.Dir, "pki"), c.addresses, names)
	if err != nil {
		return err
	}
	c.plane, err = control.New(control.Config{
		Dir: c.cfg.Dir, Program: c.cfg.Program, Assets: c.cfg.Assets, Addresses: c.addresses, PKI: pki, Log: c.log,
	})
	if err != nil {
		return err
	}

	registry, err := net.Listen("tcp", netip.AddrPortFrom(c.addresses.Node(0), 0).String())
	if err != nil {
		return fmt.Errorf("listen for the registry: %w", err)
	}
	go func() { c.log("registry: " + images.Serve(registry).Error()) }()

	for number := range c.cfg.Nodes {
		err := node.Add(c.plane, pki, node.Config{
			Number: number, Nodes: c.cfg.Nodes, Addresses: c.addresses, Dir: c.cfg.Dir, Program: c.cfg.Program,
			Registry: registry.Addr().String(), KubeletDefaults: c.cfg.KubeletDefaults, NetworkPolicies: c.cfg.NetworkPolicies,
		})
		if err != nil {
			return fmt.Errorf("prepare %s: %w", node.Name(number), err)
		}
	}
	return nil
}

// builtIn returns the images that need no other host files.
func (c *cluster) builtIn() map[string]image.Image {
	return map[string]image.Image{
		"demo": {
			Entrypoint: []string{"/haptic-pod", "demo"}, User: 65532,
			Binds: map[string]string{"/haptic-pod": c.cfg.Pod},
		},
		node.PauseImage: {
			Entrypoint: []string{"/haptic-pod", "pause"}, User: 65535,
			Binds: map[string]string{"/haptic-pod": c.cfg.Pod},
		},
	}
}

func inherit(descriptor uintptr) (net.Listener, error) {
	file := os.NewFile(descriptor, "listener")
	defer file.Close()
	listener, err := net.FileListener(file)
	if err != nil {
		return nil, fmt.Errorf("inherit a listener: %w", err)
	}
	return listener, nil
}

// mountRunDir mounts a directory that exists only inside the cluster. Its proc subdirectory keeps showing the host's
// processes, while /proc is remounted to show the cluster's.
func (c *cluster) mountRunDir() error {
	run := filepath.Join(c.cfg.Dir, "run")
	if err := os.MkdirAll(run, 0o755); err != nil {
		return fmt.Errorf("create the run directory: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	if err := unix.Mount("run", run, "tmpfs", 0, "mode=755"); err != nil {
		return fmt.Errorf("mount the run directory: %w", err)
	}
	outer := filepath.Join(run, "proc")
	if err := os.Mkdir(outer, 0o755); err != nil {
		return fmt.Errorf("create %s: %w", outer, err)
	}
	if err := unix.Mount("/proc", outer, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("bind the host's /proc: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mount the cluster's /proc: %w", err)
	}

	if err := replaceNullDevice(run); err != nil {
		return fmt.Errorf("replace /dev/null: %w", err)
	}

	if c.cfg.Cgroup == "" {
		return nil
	}
	if err := os.Mkdir(runtime.CgroupMount(c.cfg.Dir), 0o755); err != nil {
		return fmt.Errorf("create the mount point of the cgroup: %w", err)
	}
	return unix.Mount(c.cfg.Cgroup, runtime.CgroupMount(c.cfg.Dir), "", unix.MS_BIND, "")
}

// replaceNullDevice hides the host's device. crun gives a container's standard input to its user, even if it is that device.
func replaceNullDevice(run string) error {
	device := filepath.Join(run, "null")
	if err := unix.Mknod(device, unix.S_IFCHR, int(unix.Mkdev(1, 3))); err != nil {
		return err
	}
	if err := os.Chmod(device, 0o666); err != nil {
		return err
	}
	return unix.Mount(device, os.DevNull, "", unix.MS_BIND, "")
}

func (c *cluster) client() (kubernetes.Interface, error) {
	cfg, err := clientcmd.BuildConfigFromFlags("", c.plane.Kubeconfig())
	if err != nil {
		return nil, fmt.Errorf("read the internal kubeconfig: %w", err)
	}
	// Thousands of Services may need an address at once.
	cfg.QPS, cfg.Burst = 500, 1000
	return kubernetes.NewForConfig(cfg)
}

func (c *cluster) serveHostListeners() (Ready, error) {
	ready := Ready{
		Ready: true, Dir: c.cfg.Dir, Kubeconfig: filepath.Join(c.cfg.Dir, "kubeconfig"),
		APIServer: "https://" + c.api.Addr().String(), Proxy: "http://" + c.proxy.Addr().String(),
	}
	if err := c.plane.WriteKubeconfig(ready.Kubeconfig, ready.APIServer); err != nil {
		return ready, err
	}
	go proxy.Forward(c.api, fmt.Sprintf("127.0.0.1:%d", control.APIServerPort))
	go func() {
		if err := proxy.New(c.addresses.DNSService()).Serve(c.proxy); err != nil && !errors.Is(err, net.ErrClosed) {
			c.log("proxy: " + err.Error())
		}
	}()
	return ready, nil
}

// awaitServices waits until all nodes are ready, the DNS Service resolves names, and the `default` namespace has its service account.
func (c *cluster) awaitServices(ctx context.Context, client kubernetes.Interface) error {
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, kind, _ string) (net.Conn, error) {
		return (&net.Dialer{Timeout: time.Second}).DialContext(ctx, kind, netip.AddrPortFrom(c.addresses.DNSService(), 53).String())
	}}
	name := "kubernetes.default.svc." + network.ClusterDomain + "."
	for {
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		_, err := resolver.LookupHost(attempt, name)
		cancel()
		if err == nil {
			_, err = client.CoreV1().ServiceAccounts("default").Get(ctx, "default", metav1.GetOptions{})
		}
		if err == nil {
			err = c.checkNodes(ctx, client)
		}
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the cluster is not ready (%w); see the files in %s/logs", err, c.cfg.Dir)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (c *cluster) checkNodes(ctx context.Context, client kubernetes.Interface) error {
	isReady := func(condition v1.NodeCondition) bool {
		return condition.Type == v1.NodeReady && condition.Status == v1.ConditionTrue
	}
	for number := range c.cfg.Nodes {
		found, err := client.CoreV1().Nodes().Get(ctx, node.Name(number), metav1.GetOptions{})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(found.Status.Conditions, isReady) {
			return fmt.Errorf("%s is not ready", found.Name)
		}
	}
	return nil
}
