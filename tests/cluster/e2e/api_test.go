package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestPodReadsTheAPIAsItsServiceAccount(t *testing.T) {
	n := newNamespace(t)
	n.apply(`
apiVersion: v1
kind: ServiceAccount
metadata: {name: reader}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reader}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: reader}]
---
apiVersion: v1
kind: Pod
metadata: {name: reader}
spec:
  serviceAccountName: reader
  restartPolicy: Never
  containers:
  - {name: may, image: kubectl, args: [get, pods, -o, name]}
  - {name: may-not, image: kubectl, args: [get, secrets]}
`)
	n.awaitField(15*time.Second, "pod/reader", "{.status.phase}", "Failed")
	if log := n.log("reader", "may"); log != "pod/reader\n" {
		t.Errorf("the allowed request printed: %s", log)
	}
	if log := n.log("reader", "may-not"); !strings.Contains(log, "system:serviceaccount:"+n.name+":reader") {
		t.Errorf("the forbidden request printed: %s", log)
	}
	for resource, want := range map[string]string{"pods": "allow", "secrets": "forbid"} {
		if got := n.auditDecision("reader", "list", resource); got != want {
			t.Errorf("the audit log has decision %q for listing %s, want %q", got, resource, want)
		}
	}
}

// auditDecision returns the audit log's authorization decision for a service account's request, or "" if there is none.
func (n *namespace) auditDecision(account, verb, resource string) (decision string) {
	n.Helper()
	log, err := os.ReadFile(filepath.Join(n.dir, "logs", "audit.log"))
	if err != nil {
		n.Fatal(err)
	}
	for line := range bytes.Lines(log) {
		var event struct {
			Verb        string
			User        struct{ Username string }
			ObjectRef   struct{ Resource string }
			Annotations map[string]string
		}
		if err := json.Unmarshal(line, &event); err != nil {
			n.Fatalf("%v: %s", err, line)
		}
		if event.User.Username == "system:serviceaccount:"+n.name+":"+account && event.Verb == verb && event.ObjectRef.Resource == resource {
			decision = event.Annotations["authorization.k8s.io/decision"]
		}
	}
	return decision
}

func TestClusterRecoversFromAPIServerOutage(t *testing.T) {
	// Unlike the other clients, a kubelet is not restarted. It waits up to a minute before it finds that its watch has
	// expired, and as long again before it lists its pods.
	const kubeletBackoff = 2 * time.Minute
	n := newCluster(t).createNamespace(t)
	n.apply(web)
	n.awaitServingPods(2)
	t.Cleanup(func() { n.control("start", "apiserver") })
	for _, signal := range []string{"TERM", "KILL"} {
		name := n.field("pods", "{.items[0].metadata.name}")
		restarts := "{.status.containerStatuses[0].restartCount}"
		before := n.field("pod/"+name, restarts)
		n.control("stop", "apiserver", signal)
		if output := n.try("", "get", "pods"); !strings.Contains(output, "127.0.0.1") {
			t.Fatalf("the API server still responds: %s", output)
		}
		if _, err := n.get("http://web." + n.name + ".svc/"); err != nil {
			t.Errorf("the Service is unreachable while the API server is down: %v", err)
		}
		if err := syscall.Kill(n.pid(name, "web"), syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		// Exceed the outage length after which the API server's clients are restarted.
		time.Sleep(6 * time.Second)
		startedAt := time.Now()
		n.control("start", "apiserver")
		n.kubectl("scale", "deployment", "web", "--replicas=3")
		n.eventually(10*time.Second, func() string {
			if nodes := strings.Fields(n.field("pods", "{.items[*].spec.nodeName}")); len(nodes) < 3 {
				return "the new pod is not scheduled"
			}
			return ""
		})
		n.eventually(kubeletBackoff, func() string {
			if n.field("pod/"+name, restarts) == before {
				return "the restart is not in the pod's status"
			}
			return ""
		})
		n.awaitField(kubeletBackoff, "deployment/web", "{.status.readyReplicas}", "3")
		n.awaitServingPods(3)
		t.Logf("after %s: three pods were serving %s after the restart", signal, time.Since(startedAt).Round(10*time.Millisecond))
		n.kubectl("scale", "deployment", "web", "--replicas=2")
		n.awaitServingPods(2)
	}
}

func TestDirectoryThatIsTooLongForTheKubeletIsRejected(t *testing.T) {
	dir := "/tmp/" + strings.Repeat("d", 70)
	output, err := exec.Command(running.program, "up", "--dir", dir).CombinedOutput()
	if err == nil || !bytes.Contains(output, []byte("choose a shorter --dir")) {
		t.Errorf("got %v: %s", err, output)
	}
}

func TestSecondClusterRunsConcurrentlyAndDiesWithItsProcess(t *testing.T) {
	other := newCluster(t)
	n := &namespace{T: t, cluster: other, name: "default"}
	n.kubectl("run", "demo", "--image=demo")
	n.awaitField(10*time.Second, "pod/demo", "{.status.phase}", "Running")
	if pid := n.pid("demo", "demo"); syscall.Kill(pid, 0) != nil {
		t.Errorf("process %d does not exist on this machine", pid)
	}
	if err := other.command.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = other.command.Wait()
	n.eventually(5*time.Second, func() string { return processesOf(other.dir) })
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil || bytes.Contains(mounts, []byte(other.dir)) {
		t.Errorf("leftover mounts: %v, %s", err, mounts)
	}
}

// processesOf describes a process whose command line contains the directory, or returns "" if there is none.
func processesOf(dir string) string {
	commands, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range commands {
		if command, err := os.ReadFile(path); err == nil && bytes.Contains(command, []byte(dir)) {
			return fmt.Sprintf("leftover process %s: %s", path, bytes.ReplaceAll(command, []byte{0}, []byte{' '}))
		}
	}
	return ""
}
