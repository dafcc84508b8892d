// Package e2e starts a real cluster and uses it as haptic's tests do. It requires root, and fails if the cluster cannot
// run.
package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// running is the cluster that most tests share.
var running *cluster

// logLinePrefix matches the time, stream and tag that containerd writes before each line of a container's log.
var logLinePrefix = regexp.MustCompile(`(?m)^\S+ std(out|err) [FP] `)

// cluster is a cluster started by the tests.
type cluster struct {
	dir     string
	program string
	command *exec.Cmd
	Proxy   string `json:"proxy"`
	Config  string `json:"kubeconfig"`
}

func TestMain(m *testing.M) {
	os.Exit(func() int {
		work, err := os.MkdirTemp("", "haptic-cluster-test-")
		if err != nil {
			panic(err)
		}
		defer os.RemoveAll(work)
		program := os.Getenv("HAPTIC_CLUSTER")
		if program == "" {
			fmt.Fprintln(os.Stderr, "HAPTIC_CLUSTER is not set: run these tests with `make test-cluster-tool`")
			return 1
		}
		if running, err = start(program, filepath.Join(work, "cluster")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			keepLogs(filepath.Join(work, "cluster"))
			return 1
		}
		code := m.Run()
		if code != 0 {
			keepLogs(running.dir)
		}
		running.stop()
		return code
	}())
}

// keepLogs copies the cluster's logs to a directory that outlives the test run.
func keepLogs(dir string) {
	keep := filepath.Join(os.TempDir(), "haptic-cluster-failed")
	_ = os.RemoveAll(keep)
	_ = os.CopyFS(keep, os.DirFS(filepath.Join(dir, "logs")))
	fmt.Fprintln(os.Stderr, "the cluster logs are in "+keep)
}

func start(program, dir string) (*cluster, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	images := filepath.Join(dir, "images.json")
	table := fmt.Sprintf(`{
		"shell": {"entrypoint": ["/bin/sh", "-c"]},
		"kubectl": {"entrypoint": ["/kubectl"], "binds": {"/kubectl": %q}, "user": 65532}
	}`, filepath.Join(filepath.Dir(program), "kubectl"))
	if err := os.WriteFile(images, []byte(table), 0o644); err != nil {
		return nil, err
	}
	c := &cluster{dir: dir, program: program, command: exec.Command(program, "up", "--dir", dir, "--images", images, "--nodes", "2", "--load-balancers", "--memory-limits")}
	c.command.Stderr = os.Stderr
	output, err := c.command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	startedAt := time.Now()
	if err := c.command.Start(); err != nil {
		return nil, err
	}
	line, err := bufio.NewReader(output).ReadBytes('\n')
	if err != nil {
		return nil, fmt.Errorf("the cluster did not start: %w", c.command.Wait())
	}
	fmt.Fprintf(os.Stderr, "ready after %s\n", time.Since(startedAt).Round(10*time.Millisecond))
	return c, json.Unmarshal(line, c)
}

func (c *cluster) stop() {
	_ = c.command.Process.Signal(syscall.SIGTERM)
	_ = c.command.Wait()
}

// namespace is a namespace that belongs to one test.
type namespace struct {
	*testing.T
	*cluster
	name string
}

// newNamespace creates a namespace named after the test and lets the test run in parallel with others.
func newNamespace(t *testing.T) *namespace {
	t.Helper()
	t.Parallel()
	return running.createNamespace(t)
}

// newCluster starts a cluster for a test that would disrupt the shared one.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	// The path of t.TempDir is too long for the kubelet's socket.
	dir, err := os.MkdirTemp(filepath.Dir(running.dir), "")
	if err != nil {
		t.Fatal(err)
	}
	c, err := start(running.program, dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.stop)
	return c
}

func (c *cluster) createNamespace(t *testing.T) *namespace {
	t.Helper()
	n := &namespace{T: t, cluster: c, name: strings.ToLower(strings.TrimPrefix(t.Name(), "Test"))}
	if len(n.name) > 40 {
		n.name = n.name[:40]
	}
	n.kubectl("create", "namespace", n.name)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(n.try("", "get", "pods", "-o", "wide"))
			t.Log(n.try("", "get", "events"))
		}
		n.try("", "delete", "namespace", n.name, "--wait=false")
	})
	return n
}

// try runs kubectl and returns its output, even if it fails.
func (n *namespace) try(input string, args ...string) string {
	cmd := exec.Command(n.program, append([]string{"kubectl", "--kubeconfig", n.Config, "-n", n.name}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	output, _ := cmd.CombinedOutput()
	return string(output)
}

func (n *namespace) kubectl(args ...string) string {
	n.Helper()
	cmd := exec.Command(n.program, append([]string{"kubectl", "--kubeconfig", n.Config, "-n", n.name}, args...)...)
	output, err := cmd.CombinedOutput()
	if err != nil {
		n.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, output)
	}
	return string(output)
}

func (n *namespace) apply(manifest string) {
	n.Helper()
	if output := n.try(manifest, "apply", "-f", "-"); strings.Contains(strings.ToLower(output), "error") {
		n.Fatalf("apply: %s", output)
	}
}

// field returns the value at a JSONPath of an object, or "" if it is not set.
func (n *namespace) field(object, path string) string {
	return n.try("", "get", object, "-o", "jsonpath="+path)
}

// eventually polls until condition returns "". Any other result describes what is still missing.
func (n *namespace) eventually(within time.Duration, condition func() (missing string)) {
	n.Helper()
	startedAt := time.Now()
	for {
		missing := condition()
		if missing == "" {
			return
		}
		if time.Since(startedAt) > within {
			n.Fatalf("timed out after %s: %s", within, missing)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (n *namespace) awaitField(within time.Duration, object, path, want string) {
	n.Helper()
	n.eventually(within, func() string {
		if got := n.field(object, path); got != want {
			return fmt.Sprintf("%s of %s is %q, want %q", path, object, got, want)
		}
		return ""
	})
}

func (n *namespace) awaitLog(within time.Duration, pod, container, want string) {
	n.Helper()
	n.eventually(within, func() string {
		if got := n.log(pod, container); !strings.Contains(got, want) {
			return fmt.Sprintf("the log of %s does not contain %q:\n%s", container, want, got)
		}
		return ""
	})
}

// log returns the contents of the container's log file.
func (n *namespace) log(pod, container string) string {
	content, _ := os.ReadFile(filepath.Join(n.dir, "pods", n.name+"_"+pod, container+".log"))
	return logLinePrefix.ReplaceAllString(string(content), "")
}

// pid returns the host PID of a container. It fails the test if the container is not running, because a signal to PID 0
// would go to the test's own process group.
func (n *namespace) pid(pod, container string) int {
	n.Helper()
	pid := n.pidOrZero(pod, container)
	if pid == 0 {
		n.Fatalf("container %s of pod %s is not running", container, pod)
	}
	return pid
}

// pidOrZero is like pid, but returns 0 if the container is not running.
func (n *namespace) pidOrZero(pod, container string) int {
	n.Helper()
	output, err := exec.Command(n.program, "ctl", "--dir", n.dir, "pids", n.name, pod).Output()
	if err != nil {
		n.Fatalf("ctl pids: %v", err)
	}
	var processes []struct {
		Container string
		Pid       int
	}
	if err := json.Unmarshal(output, &processes); err != nil {
		n.Fatalf("ctl pids: %v: %s", err, output)
	}
	for _, process := range processes {
		if process.Container == container {
			return process.Pid
		}
	}
	n.Fatalf("ctl pids does not list container %s: %s", container, output)
	return 0
}

func (n *namespace) control(args ...string) {
	n.Helper()
	if output, err := exec.Command(n.program, append([]string{"ctl", "--dir", n.dir}, args...)...).CombinedOutput(); err != nil {
		n.Fatalf("ctl %v: %v\n%s", args, err, output)
	}
}
