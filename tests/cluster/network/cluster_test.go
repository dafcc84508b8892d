package network

import (
	"net"
	"runtime"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
)

// enterNewCluster sets up the cluster network in a namespace that only the test's thread is in.
func enterNewCluster(t *testing.T) {
	// The thread stays locked, so that it ends with the test.
	runtime.LockOSThread()
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	if err := IPv4.SetUp(1); err != nil {
		t.Fatal(err)
	}
}

func TestBridgeKeepsItsHardwareAddressWhenANodeJoins(t *testing.T) {
	enterNewCluster(t)
	before, err := netlink.LinkByName(bridge)
	if err != nil {
		t.Fatal(err)
	}
	port := netlink.NewLinkAttrs()
	port.Name, port.MasterIndex, port.HardwareAddr = "veth0", before.Attrs().Index, net.HardwareAddr{2, 0, 0, 0, 0, 1}
	if err := netlink.LinkAdd(&netlink.Veth{LinkAttrs: port, PeerName: "eth0"}); err != nil {
		t.Fatal(err)
	}
	after, err := netlink.LinkByName(bridge)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := after.Attrs().HardwareAddr.String(), before.Attrs().HardwareAddr.String(); got != want {
		t.Fatalf("the address changed from %s to %s", want, got)
	}
}
