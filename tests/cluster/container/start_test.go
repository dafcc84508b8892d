package container

import (
	"os"
	"syscall"
	"testing"
)

// The node puts the outer end of each veth pair into this namespace.
func TestProcessKeepsItsNamespaceWhenThreadsLeaveIt(t *testing.T) {
	namespace := func() string {
		name, err := os.Readlink("/proc/self/ns/net")
		if err != nil {
			t.Fatal(err)
		}
		return name
	}
	want := namespace()
	// The scheduler chooses the thread, so one attempt can miss the main thread.
	for attempt := range 100 {
		if err := OnOwnThread(func() error { return syscall.Unshare(syscall.CLONE_NEWNET) }); err != nil {
			t.Fatal(err)
		}
		if got := namespace(); got != want {
			t.Fatalf("attempt %d moved the process from %s to %s", attempt, want, got)
		}
	}
}
