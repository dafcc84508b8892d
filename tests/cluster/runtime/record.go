package runtime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"
)

var descriptorPid = regexp.MustCompile(`(?m)^Pid:\s+(\d+)$`)

// Process is the first process of a running container.
type Process struct {
	Container string `json:"container"`
	// Pid is valid on the host.
	Pid int `json:"pid"`
}

// LogDir returns the directory in which a node's kubelet keeps the containers' logs. Nodes cannot share one, because a
// kubelet deletes the logs of pods that it does not run.
func LogDir(dir, node string) string { return filepath.Join(dir, "nodes", node, "logs") }

// Processes returns the running containers of a pod in the cluster with this directory.
func Processes(dir, namespace, pod string) ([]Process, error) {
	links, err := os.ReadDir(pidDir(dir, namespace+"_"+pod))
	if err != nil {
		return nil, fmt.Errorf("no container of the pod %s/%s has started: %w", namespace, pod, err)
	}

	processes := []Process{}
	for _, link := range links {
		content, err := os.ReadFile(filepath.Join(pidDir(dir, namespace+"_"+pod), link.Name()))
		if err != nil {
			continue
		}
		if pid, ok := hostPid(dir, string(content)); ok {
			processes = append(processes, Process{Container: link.Name(), Pid: pid})
		}
	}
	return processes, nil
}

func pidDir(dir, pod string) string { return filepath.Join(dir, "run", "pids", pod) }

// hostPid translates the ID of a living process of the cluster through the host's procfs.
func hostPid(dir, text string) (int, bool) {
	pid, err := strconv.Atoi(text)
	if err != nil {
		return 0, false
	}
	descriptor, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return 0, false
	}
	defer unix.Close(descriptor)

	info, _ := os.ReadFile(filepath.Join(dir, "run", "proc", "self", "fdinfo", strconv.Itoa(descriptor)))
	match := descriptorPid.FindSubmatch(info)
	if match == nil {
		return 0, false
	}
	pid, err = strconv.Atoi(string(match[1]))
	return pid, err == nil
}

// record links the PID file and the log of a new container. The kubelet deletes its own copy of the log with the pod.
func record(dir, node, bundle string, annotations map[string]string) error {
	container := annotations["io.kubernetes.cri.container-name"]
	if container == "" {
		return nil
	}
	pod := annotations["io.kubernetes.cri.sandbox-namespace"] + "_" + annotations["io.kubernetes.cri.sandbox-name"]
	if err := replaceLink(os.Symlink, filepath.Join(bundle, "init.pid"), filepath.Join(pidDir(dir, pod), container)); err != nil {
		return err
	}

	// Each run has a file with its number.
	logs := filepath.Join(LogDir(dir, node), pod+"_"+annotations["io.kubernetes.cri.sandbox-uid"], container)
	files, err := os.ReadDir(logs)
	if err != nil {
		return err
	}
	latest := 0
	for _, file := range files {
		var run int
		if _, err := fmt.Sscanf(file.Name(), "%d.log", &run); err == nil {
			latest = max(latest, run)
		}
	}

	log := filepath.Join(logs, fmt.Sprintf("%d.log", latest))
	kept := filepath.Join(dir, "pods", pod, container)
	if latest > 0 {
		_ = os.Rename(kept+".log", fmt.Sprintf("%s.%d.log", kept, latest-1))
	}
	return replaceLink(os.Link, log, kept+".log")
}

func replaceLink(link func(target, name string) error, target, name string) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return link(target, name)
}
