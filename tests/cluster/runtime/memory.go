package runtime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

var ownMemoryCgroup = regexp.MustCompile(`(?m)^\d+:memory:(.*)$`)

// CgroupMount returns the path at which the cluster's own cgroup is writable, if memory limits are enforced.
func CgroupMount(dir string) string { return filepath.Join(dir, "run", "cgroup") }

// CreateCgroup creates the cgroup below which a cluster's containers get their memory limits, and returns its path.
func CreateCgroup() (string, error) {
	membership, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	if own := ownMemoryCgroup.FindSubmatch(membership); own != nil {
		return os.MkdirTemp("/sys/fs/cgroup/memory"+string(own[1]), "haptic-cluster-")
	}

	// In version 2, a cgroup with processes cannot have children with limits.
	path, err := os.MkdirTemp("/sys/fs/cgroup", "haptic-cluster-")
	if err != nil {
		return "", err
	}
	return path, os.WriteFile(filepath.Join(path, "cgroup.subtree_control"), []byte("+memory"), 0o644)
}

// RemoveCgroup removes the result of CreateCgroup after the cluster has exited.
func RemoveCgroup(path string) {
	children, _ := os.ReadDir(path)
	for _, child := range children {
		if child.IsDir() {
			_ = os.Remove(filepath.Join(path, child.Name()))
		}
	}
	_ = os.Remove(path)
}

// limitMemory moves this process into a new cgroup with a limit, which the container inherits.
func limitMemory(dir, container string, limit int64) error {
	cgroup := filepath.Join(CgroupMount(dir), container)
	if err := os.Mkdir(cgroup, 0o755); errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}

	// Each version of cgroups has two of these files, and one is absent without swap.
	bytes := strconv.FormatInt(limit, 10)
	for _, setting := range [][2]string{
		{"memory.limit_in_bytes", bytes}, {"memory.memsw.limit_in_bytes", bytes}, {"memory.max", bytes}, {"memory.swap.max", "0"},
		{"cgroup.procs", "0"},
	} {
		path := filepath.Join(cgroup, setting[0])
		if _, err := os.Stat(path); err != nil {
			continue
		}
		if err := os.WriteFile(path, []byte(setting[1]), 0o644); err != nil {
			return fmt.Errorf("limit the memory: %w", err)
		}
	}
	return nil
}
