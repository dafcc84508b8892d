package e2e

import (
	"strings"
	"testing"
	"time"
)

func TestLogsHaveTimes(t *testing.T) {
	n := newNamespace(t)
	n.apply(`
apiVersion: v1
kind: Pod
metadata: {name: writer}
spec:
  restartPolicy: Never
  containers: [{name: writer, image: shell, args: ["echo early; sleep 3; echo late"]}]
`)
	n.awaitField(30*time.Second, "pod/writer", "{.status.phase}", "Succeeded")
	fields := strings.Fields(n.kubectl("logs", "writer", "--timestamps"))
	if len(fields) != 4 || fields[1] != "early" || fields[3] != "late" {
		t.Fatalf("the log with timestamps is %q", fields)
	}
	if got := n.kubectl("logs", "writer", "--since-time", fields[0]); got != "early\nlate\n" {
		t.Errorf("the log since the first line is %q", got)
	}
	if got := n.kubectl("logs", "writer", "--since-time", fields[2]); got != "late\n" {
		t.Errorf("the log since the second line is %q", got)
	}
}
