package control

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"haptic.rs/cluster/network"
)

// Control plane endpoints inside the cluster network.
const (
	APIServerPort = 6443
	etcdClient    = "http://127.0.0.1:2379"
	etcdPeer      = "http://127.0.0.1:2380"
)

// Config configures the control plane.
type Config struct {
	// Dir is the cluster directory, which contains certificates, data and logs.
	Dir string
	// Program is the path of this binary, which contains CoreDNS. etcd and the Kubernetes programs are beside it.
	Program string
	// Assets is an optional directory with etcd and kube-apiserver binaries that replace the installed ones.
	Assets    string
	Addresses network.Addresses
	PKI       *PKI
	// Log prints one line of progress for the user.
	Log func(string)
}

// Plane manages the control plane processes.
type Plane struct {
	cfg       Config
	processes []*Process
	byName    map[string]*Process
	// outage is the Unix time in nanoseconds at which the API server was stopped, or 0 while it is running.
	outage atomic.Int64
}

// New prepares a control plane without starting it.
func New(cfg Config) (*Plane, error) {
	logs := filepath.Join(cfg.Dir, "logs")
	if err := os.MkdirAll(logs, 0o755); err != nil {
		return nil, fmt.Errorf("create the log directory: %w", err)
	}
	p := &Plane{cfg: cfg, byName: map[string]*Process{}}
	if err := p.writeFiles(); err != nil {
		return nil, err
	}
	for _, component := range []struct {
		name string
		args []string
	}{
		{"etcd", p.etcdFlags()},
		{"kube-apiserver", p.apiServerFlags()},
		{"kube-controller-manager", p.controllerManagerFlags()},
		{"kube-scheduler", p.schedulerFlags()},
		{"coredns", []string{"-conf", p.path("Corefile")}},
	} {
		p.Add(component.name, nil, append(p.binary(component.name), component.args...))
	}
	return p, nil
}

// Add adds a component that StartClients starts. The command `enter` runs its arguments in the component's namespaces.
func (p *Plane) Add(name string, enter, command []string) {
	process := &Process{Name: name, enter: enter, command: command, logs: p.path("logs"), logLine: p.cfg.Log}
	p.processes = append(p.processes, process)
	p.byName[name] = process
}

// Process finds a component by name. The `kube-` prefix is optional.
func (p *Plane) Process(name string) (*Process, error) {
	for _, candidate := range []string{name, "kube-" + name} {
		if process, ok := p.byName[candidate]; ok {
			return process, nil
		}
	}
	names := make([]string, 0, len(p.processes))
	for _, process := range p.processes {
		names = append(names, process.Name)
	}
	return nil, fmt.Errorf("unknown component %q; expected one of %s", name, strings.Join(names, ", "))
}

// Kubeconfig returns the path of the kubeconfig for clients inside the cluster network.
func (p *Plane) Kubeconfig() string { return p.path("inside.kubeconfig") }

// StartServers starts containerd, etcd and the API server, and waits until the API server is ready.
func (p *Plane) StartServers(ctx context.Context) error {
	for _, process := range p.processes {
		if process.Name != "etcd" && process.Name != apiServer && !strings.HasPrefix(process.Name, "containerd") {
			continue
		}
		if err := process.Start(); err != nil {
			return err
		}
	}
	return p.WaitReady(ctx)
}

// StartClients starts the other components.
func (p *Plane) StartClients() error {
	for _, process := range p.processes {
		if err := process.Start(); err != nil {
			return err
		}
	}
	return nil
}

// WaitReady waits until the API server is ready.
func (p *Plane) WaitReady(ctx context.Context) error {
	client := &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{
		// This is only a readiness check over loopback.
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true,
	}}
	url := fmt.Sprintf("https://127.0.0.1:%d/readyz", APIServerPort)
	last := "no response yet"
	for {
		response, err := client.Get(url)
		if err == nil {
			body, _ := io.ReadAll(io.LimitReader(response.Body, 4096))
			_ = response.Body.Close()
			if response.StatusCode == http.StatusOK {
				return nil
			}
			last = string(body)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("kube-apiserver is not ready (%s); see %s", strings.TrimSpace(last), p.byName["kube-apiserver"].Log())
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Stop stops all components in reverse start order.
func (p *Plane) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	for i := len(p.processes) - 1; i >= 0; i-- {
		// No state outlives the cluster, and a graceful shutdown would take seconds.
		p.processes[i].Stop(ctx, syscall.SIGKILL)
	}
}

func (p *Plane) binary(name string) []string {
	if p.cfg.Assets != "" && (name == "etcd" || name == "kube-apiserver") {
		return []string{filepath.Join(p.cfg.Assets, name)}
	}
	if name == "etcd" || strings.HasPrefix(name, "kube-") {
		return []string{filepath.Join(filepath.Dir(p.cfg.Program), name)}
	}
	return []string{p.cfg.Program, "component", name}
}

func (p *Plane) path(name string) string { return filepath.Join(p.cfg.Dir, name) }

func (p *Plane) etcdFlags() []string {
	return []string{
		"--data-dir=" + p.path("etcd"), "--unsafe-no-fsync=true", "--log-level=warn",
		"--listen-client-urls=" + etcdClient, "--advertise-client-urls=" + etcdClient, "--listen-peer-urls=" + etcdPeer,
	}
}

func (p *Plane) apiServerFlags() []string {
	pki := p.cfg.PKI
	addresses := p.cfg.Addresses
	return []string{
		"--etcd-servers=" + etcdClient, "--bind-address=" + addresses.Everything().Addr().String(),
		"--advertise-address=" + addresses.Node(0).String(),
		fmt.Sprintf("--secure-port=%d", APIServerPort), "--service-cluster-ip-range=" + addresses.Services.String(),
		"--authorization-mode=RBAC", "--allow-privileged=true", "--enable-aggregator-routing=true",
		"--tls-cert-file=" + pki.Certificate("apiserver"), "--tls-private-key-file=" + pki.Key("apiserver"),
		"--client-ca-file=" + pki.Certificate("ca"),
		"--kubelet-client-certificate=" + pki.Certificate("apiserver-kubelet-client"),
		"--kubelet-client-key=" + pki.Key("apiserver-kubelet-client"),
		"--kubelet-certificate-authority=" + pki.Certificate("ca"),
		"--kubelet-preferred-address-types=InternalIP",
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file=" + pki.PublicKey("service-accounts"),
		"--service-account-signing-key-file=" + pki.Key("service-accounts"),
		// The controller that would remove the taint is disabled.
		"--disable-admission-plugins=TaintNodesByCondition",
		// Some distributions enable this. Setting blockOwnerDeletion then requires a permission on the owner.
		"--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
		"--audit-policy-file=" + p.path("audit-policy.yaml"), "--audit-log-path=" + p.path("logs/audit.log"),
		// Blocking mode writes each event before the response is sent. A test cluster never reaches 1,024 MB.
		"--audit-log-mode=blocking", "--audit-log-maxsize=1024",
		"--cert-dir=" + p.path("pki"), "--profiling=false",
		// Otherwise a graceful shutdown waits a minute for watches to finish.
		"--shutdown-send-retry-after=true", "--shutdown-delay-duration=0s",
	}
}

func (p *Plane) controllerManagerFlags() []string {
	return []string{
		"--kubeconfig=" + p.Kubeconfig(), "--leader-elect=false", "--use-service-account-credentials=false",
		"--service-account-private-key-file=" + p.cfg.PKI.Key("service-accounts"),
		"--root-ca-file=" + p.cfg.PKI.Certificate("ca"), "--bind-address=127.0.0.1",
		// There is no cloud provider or persistent storage, and the nodes live as long as the cluster.
		"--controllers=*,-node-ipam-controller,-node-lifecycle-controller,-persistentvolume-attach-detach-controller,-persistentvolume-binder-controller",
		"--kube-api-qps=200", "--kube-api-burst=400", "--cert-dir=" + p.path("pki"),
		// Tests expect endpoints to track pods without delay.
		"--endpointslice-updates-batch-period=0s", "--endpoint-updates-batch-period=0s",
	}
}

func (p *Plane) schedulerFlags() []string {
	return []string{
		"--kubeconfig=" + p.Kubeconfig(), "--leader-elect=false", "--bind-address=127.0.0.1",
		"--kube-api-qps=200", "--kube-api-burst=400", "--cert-dir=" + p.path("pki"),
	}
}
