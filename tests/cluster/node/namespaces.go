package node

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"haptic.rs/cluster/network"
)

// kernelDefaults are the host-wide parameters that the kubelet requires. It gets files with these values instead.
var kernelDefaults = map[string]string{
	"vm/overcommit_memory": "1", "vm/panic_on_oom": "0", "kernel/panic": "10", "kernel/panic_on_oops": "1",
	"kernel/keys/root_maxkeys": "1000000", "kernel/keys/root_maxbytes": "25000000",
}

// createNamespaces starts the process that holds the node's namespaces, and returns a command that enters them.
func (c Config) createNamespaces() ([]string, error) {
	encoded, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	holder := exec.Command(c.Program, "node", string(encoded))
	holder.Stderr = os.Stderr
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS | unix.CLONE_NEWUTS, Setsid: true}
	if c.Number > 0 {
		holder.SysProcAttr.Cloneflags |= unix.CLONE_NEWNET
	}
	attached, err := holder.StdinPipe()
	if err != nil {
		return nil, err
	}
	prepared, err := holder.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := holder.Start(); err != nil {
		return nil, err
	}

	if c.Number > 0 {
		if err := network.Attach(c.Number, holder.Process.Pid); err != nil {
			return nil, err
		}
	}
	_ = attached.Close()
	if _, err := bufio.NewReader(prepared).ReadString('\n'); err != nil {
		return nil, fmt.Errorf("prepare the namespaces: %w", holder.Wait())
	}
	return []string{"nsenter", "--mount", "--uts", "--net", "--target", strconv.Itoa(holder.Process.Pid)}, nil
}

// Hold prepares the namespaces of this process once its input has closed, prints a line, and then keeps them alive. It
// returns only on failure.
func Hold(encoded string) error {
	var c Config
	if err := json.Unmarshal([]byte(encoded), &c); err != nil {
		return err
	}
	_, _ = io.Copy(io.Discard, os.Stdin)

	if err := syscall.Sethostname([]byte(Name(c.Number))); err != nil {
		return fmt.Errorf("set the host name: %w", err)
	}
	if c.Number > 0 {
		if err := c.Addresses.Join(c.Number, c.Nodes); err != nil {
			return err
		}
	}
	if err := errors.Join(protectCgroups(), c.replaceKernelDefaults(), mountPrivateDirs()); err != nil {
		return err
	}

	fmt.Println("prepared")
	for {
		_ = unix.Pause()
	}
}

// protectCgroups makes the cgroups read-only, and hides the second version beside the first, which crun rejects.
func protectCgroups() error {
	_ = unix.Unmount("/sys/fs/cgroup/unified", unix.MNT_DETACH)
	readOnly := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}
	if err := unix.MountSetattr(unix.AT_FDCWD, "/sys/fs/cgroup", unix.AT_RECURSIVE, readOnly); err != nil {
		return fmt.Errorf("make the cgroups read-only: %w", err)
	}
	return nil
}

func (c Config) replaceKernelDefaults() error {
	for name, value := range kernelDefaults {
		file := c.path(filepath.Base(name))
		if err := os.WriteFile(file, []byte(value), 0o644); err != nil {
			return err
		}
		if err := unix.Mount(file, "/proc/sys/"+name, "", unix.MS_BIND, ""); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("replace %s: %w", name, err)
		}
	}
	return nil
}

// mountPrivateDirs hides the directories in which the node's programs have fixed paths.
func mountPrivateDirs() error {
	for _, dir := range []string{"/run", "/var/lib", "/var/log"} {
		if err := unix.Mount("node", dir, "tmpfs", 0, "mode=755"); err != nil {
			return fmt.Errorf("mount %s: %w", dir, err)
		}
	}
	// The kubelet requires it. The mounts were private before, so nothing reaches another namespace.
	return unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, "")
}
