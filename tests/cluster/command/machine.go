package command

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"haptic.rs/cluster/supervisor"
)

// neededPrograms are the programs of the system that the nodes run.
var neededPrograms = []string{"nft", "conntrack", "crun", "ip", "nsenter"}

// installedPrograms are those that xtask/install/cluster.sh puts beside haptic-cluster.
var installedPrograms = []string{
	"haptic-pod", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "containerd", "ptp",
}

// checkMachine returns an error that suggests a fix if this machine cannot run a cluster.
func checkMachine() error {
	if os.Geteuid() != 0 {
		return errors.New("creating namespaces and mounts requires root: run this with sudo")
	}
	var missing []string
	for _, name := range neededPrograms {
		if _, err := exec.LookPath(name); err != nil {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("the nodes need %s, not found in PATH: run `make cluster-tools` as root", strings.Join(missing, " and "))
	}
	probe := exec.Command("true")
	probe.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS | unix.CLONE_NEWPID,
	}
	if err := probe.Run(); err != nil {
		return fmt.Errorf("cannot create namespaces (%w): run on a machine or in a container that has CAP_SYS_ADMIN", err)
	}
	return nil
}

func checkPrograms(cfg supervisor.Config) error {
	if runtime.GOOS != "linux" {
		return fmt.Errorf("the cluster requires Linux, not %s", runtime.GOOS)
	}
	for _, name := range installedPrograms {
		if _, err := os.Stat(filepath.Join(filepath.Dir(cfg.Program), name)); err != nil {
			return fmt.Errorf("%s must be in the same directory as haptic-cluster: run xtask/install/cluster.sh (%w)", name, err)
		}
	}
	if cfg.Assets == "" {
		return nil
	}
	for _, name := range []string{"etcd", "kube-apiserver"} {
		if _, err := os.Stat(filepath.Join(cfg.Assets, name)); err != nil {
			return fmt.Errorf("KUBEBUILDER_ASSETS must be a directory that contains etcd and kube-apiserver: correct or unset it (%w)", err)
		}
	}
	return nil
}
