// Package runtime is the wrapper through which containerd runs crun. It mounts the host files of an image, limits the
// memory, and records where tests find a container's process and log.
package runtime

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// BindsVariable is the environment variable in which an image has its host files, as a JSON object by container path.
const BindsVariable = "HAPTIC_CLUSTER_BINDS"

// softDescriptorLimit is the limit that containers inherit from containerd 2 under systemd.
const softDescriptorLimit = 1024

// spec has the fields of a container's config.json that the wrapper reads.
type spec struct {
	Process struct{ Env []string }
	Linux   struct {
		Resources struct{ Memory struct{ Limit int64 } }
	}
	Annotations map[string]string
}

// Run replaces this process with crun, and returns only on failure. dir is the cluster's directory.
func Run(dir, node string, args []string) error {
	if position := slices.Index(args, "--bundle"); position >= 0 && position+1 < len(args) {
		if err := prepare(dir, node, args[position+1]); err != nil {
			return fmt.Errorf("prepare the container: %w", err)
		}
	}

	crun, err := exec.LookPath("crun")
	if err != nil {
		return err
	}
	// crun would create cgroups at the root of the host's, and leave them behind when the cluster is killed.
	return syscall.Exec(crun, append([]string{crun, "--cgroup-manager=disabled"}, args...), os.Environ())
}

func prepare(dir, node, bundle string) error {
	path := filepath.Join(bundle, "config.json")
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var container spec
	if err := json.Unmarshal(content, &container); err != nil {
		return err
	}

	edited, err := edit(content, container)
	if err != nil {
		return err
	}
	if err := os.WriteFile(path, edited, 0o644); err != nil {
		return err
	}
	if limit := container.Linux.Resources.Memory.Limit; limit > 0 {
		if err := limitMemory(dir, filepath.Base(bundle), limit); err != nil {
			return err
		}
	}
	return record(dir, node, bundle, container.Annotations)
}

// edit returns config.json with the image's host files and the limit of descriptors.
func edit(content []byte, container spec) ([]byte, error) {
	var document map[string]any
	decoder := json.NewDecoder(bytes.NewReader(content))
	// The seccomp profile has numbers of 64 bits.
	decoder.UseNumber()
	if err := decoder.Decode(&document); err != nil {
		return nil, err
	}

	var binds map[string]string
	for _, variable := range container.Process.Env {
		if encoded, ok := strings.CutPrefix(variable, BindsVariable+"="); ok {
			if err := json.Unmarshal([]byte(encoded), &binds); err != nil {
				return nil, err
			}
		}
	}
	// Parents sort before their children, and the pod's volumes may cover both.
	var mounts []any
	for _, target := range slices.Sorted(maps.Keys(binds)) {
		mounts = append(mounts, map[string]any{
			"type": "bind", "source": binds[target], "destination": target, "options": []string{"rbind", "ro"},
		})
	}
	volumes, _ := document["mounts"].([]any)
	document["mounts"] = append(mounts, volumes...)

	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return nil, err
	}
	if process, ok := document["process"].(map[string]any); ok {
		process["rlimits"] = []any{map[string]any{"type": "RLIMIT_NOFILE", "soft": softDescriptorLimit, "hard": limit.Max}}
	}

	// The crun of Debian 12 rejects later versions, although it has all that containerd uses.
	document["ociVersion"] = "1.0.2"
	return json.Marshal(document)
}
