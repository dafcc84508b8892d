// Package command implements the command line. It checks the machine, opens the host listeners and starts the cluster
// in new namespaces.
package command

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"haptic.rs/cluster/image"
	"haptic.rs/cluster/network"
	"haptic.rs/cluster/node"
	"haptic.rs/cluster/runtime"
	"haptic.rs/cluster/supervisor"
)

// Exit codes: the cluster cannot run here, or it failed.
const (
	exitCannotRun = 2
	exitFailed    = 1
)

// maxSocketPath is the maximum length of a Unix socket path.
const maxSocketPath = 107

// clusterFiles are the entries that a cluster creates in its directory. They are removed before each start.
var clusterFiles = []string{
	"Corefile", "audit-policy.yaml", "control.sock", "etcd", "inside.kubeconfig", "kubeconfig", "logs", "nodes", "pid", "pki", "pods", "run",
}

type upFlags struct {
	dir, images     string
	nodes           int
	loadBalancers   bool
	ipv6            bool
	kubeletDefaults bool
	networkPolicies bool
	memoryLimits    bool
	detach          bool
}

// Up starts a cluster and blocks until it stops or, with --detach, until it is ready.
func Up(args []string) int {
	var f upFlags
	flags := flag.NewFlagSet("up", flag.ContinueOnError)
	flags.StringVar(&f.dir, "dir", "", "cluster directory (required)")
	flags.StringVar(&f.images, "images", "", "JSON file that maps image names to OCI layouts or programs")
	flags.IntVar(&f.nodes, "nodes", 1, "number of nodes")
	flags.BoolVar(&f.loadBalancers, "load-balancers", false, "give LoadBalancer Services an address")
	flags.BoolVar(&f.ipv6, "ipv6", false, "use IPv6 only")
	flags.BoolVar(&f.kubeletDefaults, "kubelet-defaults", false, "update volumes and restart containers as slowly as a default kubelet")
	flags.BoolVar(&f.networkPolicies, "network-policies", false, "enforce NetworkPolicies with kube-router")
	flags.BoolVar(&f.memoryLimits, "memory-limits", false, "enforce memory limits in a cgroup of the cluster's own")
	flags.BoolVar(&f.detach, "detach", false, "leave the cluster running once it is ready")
	if err := flags.Parse(args); err != nil {
		return exitCannotRun
	}
	cfg, err := f.config()
	if err != nil {
		return cannotRun(err)
	}
	// Some root shells do not have the sbin directories in PATH.
	if err := os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin"); err != nil {
		return cannotRun(err)
	}
	if err := checkMachine(); err != nil {
		return cannotRun(err)
	}
	if err := prepareDir(cfg.Dir); err != nil {
		return cannotRun(err)
	}
	if f.detach {
		return upDetached(cfg, args)
	}

	if f.memoryLimits {
		if cfg.Cgroup, err = runtime.CreateCgroup(); err != nil {
			return cannotRun(fmt.Errorf("create a cgroup: %w", err))
		}
		defer runtime.RemoveCgroup(cfg.Cgroup)
	}
	return upForeground(cfg)
}

func cannotRun(err error) int {
	fmt.Fprintln(os.Stderr, "haptic-cluster: "+err.Error())
	return exitCannotRun
}

func (f upFlags) config() (supervisor.Config, error) {
	var cfg supervisor.Config
	if f.dir == "" {
		return cfg, errors.New("--dir is required")
	}
	if f.nodes < 1 || f.nodes > network.MaxNodes {
		return cfg, fmt.Errorf("--nodes must be from 1 to %d", network.MaxNodes)
	}
	dir, err := filepath.Abs(f.dir)
	if err != nil {
		return cfg, err
	}
	program, err := os.Executable()
	if err != nil {
		return cfg, fmt.Errorf("locate this executable: %w", err)
	}
	cfg = supervisor.Config{
		Dir: dir, Nodes: f.nodes, Program: program, Pod: filepath.Join(filepath.Dir(program), "haptic-pod"),
		Assets: os.Getenv("KUBEBUILDER_ASSETS"), LoadBalancers: f.loadBalancers, IPv6: f.ipv6,
		KubeletDefaults: f.kubeletDefaults, NetworkPolicies: f.networkPolicies,
	}
	if socket := node.LongestSocket(dir, f.nodes); len(socket) > maxSocketPath {
		return cfg, fmt.Errorf("socket path %s exceeds the limit of %d characters: choose a shorter --dir", socket, maxSocketPath)
	}
	if f.images != "" {
		if cfg.Images, err = filepath.Abs(f.images); err != nil {
			return cfg, err
		}
	}
	if _, err := image.Load(cfg.Images, nil); err != nil {
		return cfg, err
	}
	return cfg, checkPrograms(cfg)
}

// prepareDir removes the files that a previous cluster left in the directory.
func prepareDir(dir string) error {
	// The PID file also detects a cluster that is still starting and does not respond yet.
	if runningPid(dir) != 0 {
		return fmt.Errorf("a cluster is already running in %s; stop it first: haptic-cluster down --dir %s", dir, dir)
	}
	if err := os.MkdirAll(filepath.Join(dir, "logs"), 0o755); err != nil {
		return fmt.Errorf("create the cluster directory: %w", err)
	}
	for _, name := range clusterFiles {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("remove the files of a previous cluster: %w", err)
		}
	}
	return os.MkdirAll(filepath.Join(dir, "logs"), 0o755)
}

func upForeground(cfg supervisor.Config) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	var files []*os.File
	for range supervisor.Descriptors {
		file, err := openListener()
		if err != nil {
			return cannotRun(err)
		}
		defer file.Close()
		files = append(files, file)
	}
	encoded, err := json.Marshal(cfg)
	if err != nil {
		return cannotRun(err)
	}
	cmd := exec.Command(cfg.Pod, "first", strconv.Itoa(supervisor.Descriptors), cfg.Program, "inside", string(encoded))
	// The components inherit this. With the default, garbage collection takes a large part of their CPU time.
	cmd.Env = append(os.Environ(), "GOGC=400", "GOMEMLIMIT=1GiB")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.ExtraFiles = files
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWNET | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS,
		// Kills the cluster however this process exits. Pdeathsig fires when the parent thread exits, so the main
		// goroutine is locked to the main thread.
		Pdeathsig: syscall.SIGKILL, Setsid: true,
	}
	if err := cmd.Start(); err != nil {
		return cannotRun(fmt.Errorf("create namespaces: %w; run as root on a machine that allows new namespaces", err))
	}
	if err := os.WriteFile(filepath.Join(cfg.Dir, "pid"), []byte(strconv.Itoa(os.Getpid())), 0o644); err != nil {
		_ = cmd.Process.Kill()
		return cannotRun(fmt.Errorf("write the PID file: %w", err))
	}
	stopped := context.AfterFunc(ctx, func() { _ = cmd.Process.Signal(syscall.SIGTERM) })
	defer stopped()
	err = cmd.Wait()
	_ = os.Remove(filepath.Join(cfg.Dir, "pid"))
	var failure *exec.ExitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &failure) && failure.ExitCode() > 0:
		return failure.ExitCode()
	default:
		fmt.Fprintln(os.Stderr, "haptic-cluster: the cluster exited: "+err.Error())
		return exitFailed
	}
}

// openListener opens a loopback listener on the host, to be passed to the cluster.
func openListener() (*os.File, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen on the host: %w", err)
	}
	defer listener.Close()
	return listener.(*net.TCPListener).File()
}

// upDetached runs `up` again in a new session and waits until the cluster is ready.
func upDetached(cfg supervisor.Config, args []string) int {
	// The file is outside logs/, which the child removes at startup. A pipe would break when this process exits.
	log, err := os.Create(filepath.Join(cfg.Dir, "cluster.log"))
	if err != nil {
		return cannotRun(err)
	}
	defer log.Close()
	var rest []string
	for _, arg := range args {
		if strings.TrimLeft(arg, "-") != "detach" && !strings.HasPrefix(strings.TrimLeft(arg, "-"), "detach=") {
			rest = append(rest, arg)
		}
	}
	cmd := exec.Command(cfg.Program, append([]string{"up"}, rest...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return cannotRun(err)
	}
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return cannotRun(err)
	}
	line, err := bufio.NewReader(output).ReadString('\n')
	if err != nil {
		err = cmd.Wait()
		fmt.Fprintf(os.Stderr, "haptic-cluster: the cluster did not start (%v):\n", err)
		logText, _ := os.ReadFile(log.Name())
		_, _ = os.Stderr.Write(logText)
		return exitFailed
	}
	fmt.Print(line)
	return 0
}
