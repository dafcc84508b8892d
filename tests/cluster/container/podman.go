package container

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Engine selects the podman and the image for a container.
type Engine struct {
	Command []string
	Image   string
	// MemoryLimit is in bytes, or 0 for none.
	MemoryLimit int64
}

type podmanContainer struct {
	engine *Engine
	id     string
}

// startInPodman runs a container with podman's root file system, cgroup and default seccomp profile.
func startInPodman(spec Spec, ns Namespaces, streams Streams) (*Process, error) {
	arguments, err := createArguments(spec)
	if err != nil {
		return nil, err
	}
	var messages bytes.Buffer
	create := spec.Engine.command(arguments...)
	create.Stderr = &messages
	id, err := create.Output()
	if err != nil {
		return nil, fmt.Errorf("podman create: %w: %s", err, &messages)
	}
	container := &podmanContainer{engine: spec.Engine, id: strings.TrimSpace(string(id))}
	start := spec.Engine.command("start", "--attach", "--sig-proxy", container.id)
	start.Stdout, start.Stderr = streams.Stdout, streams.Stderr
	// The container inherits the pod's namespaces from podman, for which they are those of the host.
	ns.PID = nil
	err = OnOwnThread(func() error {
		if err := ns.join(); err != nil {
			return err
		}
		return start.Start()
	})
	if err != nil {
		container.remove()
		return nil, fmt.Errorf("podman start: %w", err)
	}
	return &Process{process: start.Process, podman: container}, nil
}

func createArguments(spec Spec) ([]string, error) {
	security := spec.Security
	entrypoint, err := json.Marshal(spec.Args)
	if err != nil {
		return nil, fmt.Errorf("encode the command: %w", err)
	}
	arguments := []string{
		"create", "--pull=never", "--network=host", "--ipc=host", "--uts=host", "--no-hosts", "--dns=none",
		"--http-proxy=false", "--read-only-tmpfs=false", "--cap-drop=all", "--entrypoint=" + string(entrypoint),
		fmt.Sprintf("--user=%d:%d", security.User, security.Group), fmt.Sprintf("--read-only=%t", security.ReadOnlyRoot),
	}
	add := func(format string, values ...any) { arguments = append(arguments, fmt.Sprintf(format, values...)) }
	// podman's defaults may exceed the hard limits, which only CAP_SYS_RESOURCE can raise.
	for name, resource := range map[string]int{"nofile": unix.RLIMIT_NOFILE, "nproc": unix.RLIMIT_NPROC} {
		var limit unix.Rlimit
		if err := unix.Getrlimit(resource, &limit); err != nil {
			return nil, fmt.Errorf("read the limit %s: %w", name, err)
		}
		add("--ulimit=%s=%s", name, strconv.FormatUint(min(limit.Max, 1<<20), 10))
	}
	if limit := spec.Engine.MemoryLimit; limit > 0 {
		add("--memory=%d", limit)
		add("--memory-swap=%d", limit)
	}
	if security.NoNewPrivileges {
		add("--security-opt=no-new-privileges")
	}
	if !security.Seccomp {
		add("--security-opt=seccomp=unconfined")
	}
	for _, capability := range security.Capabilities {
		add("--cap-add=%s", capability)
	}
	for _, group := range security.Groups {
		add("--group-add=%d", group)
	}
	for _, variable := range spec.Env {
		add("--env=%s", variable)
	}
	for _, mount := range spec.Mounts {
		add("--mount=type=bind,source=%s,target=%s,ro=%t", mount.Source, mount.Target, mount.ReadOnly)
	}
	if spec.Dir != "" {
		add("--workdir=%s", spec.Dir)
	}
	return append(arguments, spec.Engine.Image), nil
}

func (e *Engine) command(arguments ...string) *exec.Cmd {
	return exec.Command(e.Command[0], slices.Concat(e.Command[1:], arguments)...)
}

func (c *podmanContainer) enter(command []string, streams Streams) (*Process, error) {
	enter := c.engine.command(append([]string{"exec", c.id}, command...)...)
	enter.Stdout, enter.Stderr = streams.Stdout, streams.Stderr
	if err := enter.Start(); err != nil {
		return nil, fmt.Errorf("podman exec: %w", err)
	}
	return &Process{process: enter.Process}, nil
}

// remove also stops a container whose client was killed.
func (c *podmanContainer) remove() {
	_ = c.engine.command("rm", "--force", "--time=0", c.id).Run()
}
