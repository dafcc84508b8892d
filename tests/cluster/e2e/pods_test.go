package e2e

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestContainerHasItsMemoryLimitAndFewDescriptors(t *testing.T) {
	n := newNamespace(t)
	n.apply(`
apiVersion: v1
kind: Pod
metadata: {name: greedy}
spec:
  restartPolicy: Never
  containers:
    - {name: shell, image: shell, args: ["ulimit -Sn; exec tail /dev/zero"], resources: {limits: {memory: 32Mi}}}
`)
	n.awaitField(30*time.Second, "pod/greedy", "{.status.containerStatuses[0].state.terminated.exitCode}", "137")
	if log := n.kubectl("logs", "greedy"); strings.TrimSpace(log) != "1024" {
		t.Errorf("the soft limit of descriptors is %q", log)
	}
}

func TestContainerLeavesTheNullDeviceOfTheHostAlone(t *testing.T) {
	n := newNamespace(t)
	var before, after syscall.Stat_t
	if err := syscall.Stat("/dev/null", &before); err != nil {
		t.Fatal(err)
	}
	n.kubectl("run", "web", "--image=demo")
	n.awaitField(30*time.Second, "pod/web", "{.status.phase}", "Running")
	if err := syscall.Stat("/dev/null", &after); err != nil || after.Ctim != before.Ctim {
		t.Errorf("the device has changed from %+v to %+v: %v", before, after, err)
	}
}

func TestUnknownImageIsNotPulled(t *testing.T) {
	n := newNamespace(t)
	n.kubectl("run", "unknown", "--image=registry.example/unknown:1")
	n.awaitField(60*time.Second, "pod/unknown", "{.status.containerStatuses[0].state.waiting.reason}", "ImagePullBackOff")
}
