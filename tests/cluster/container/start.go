package container

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Namespaces holds a pod's namespaces. PID is nil if each container has its own.
type Namespaces struct {
	Net, IPC, UTS, PID *os.File
}

// Streams holds the standard streams of a process. A nil Stdin reads as empty.
type Streams struct {
	Stdin          *os.File
	Stdout, Stderr *os.File
	// Terminal reports that all streams are one terminal, which becomes the controlling terminal.
	Terminal bool
}

// Launcher starts containers through haptic-pod.
type Launcher struct {
	// Binary is the path of haptic-pod.
	Binary string
}

// Process is a container's main process, or a process started in a running container.
type Process struct {
	// HostPid is the PID as seen from the host.
	HostPid int
	process *os.Process
	// podman is set for a container that podman runs. The process is then its attached client, and HostPid is 0.
	podman *podmanContainer
}

// ID returns the container ID for the pod's status.
func (p *Process) ID() string {
	if p.podman != nil {
		return "podman://" + p.podman.id
	}
	return "process://" + strconv.Itoa(p.HostPid)
}

// Start starts a container in the given namespaces and returns once its program is running.
func (l Launcher) Start(spec Spec, ns Namespaces, streams Streams) (*Process, error) {
	if spec.Engine != nil {
		return startInPodman(spec, ns, streams)
	}
	flags := uintptr(unix.CLONE_NEWNS)
	if ns.PID == nil {
		flags |= unix.CLONE_NEWPID
	}
	return l.launch(spec, ns, streams, flags, nil)
}

// Enter starts a process in the running container of target.
func (l Launcher) Enter(spec Spec, target *Process, streams Streams) (*Process, error) {
	if target.podman != nil {
		return target.podman.enter(spec.Args, streams)
	}
	spec.Enter = true
	open := func(kind string) (*os.File, error) {
		file, err := os.Open("/proc/" + strconv.Itoa(target.process.Pid) + "/ns/" + kind)
		if err != nil {
			return nil, fmt.Errorf("open the %s namespace of process %d: %w", kind, target.process.Pid, err)
		}
		return file, nil
	}
	var files [5]*os.File
	defer func() {
		for _, file := range files {
			_ = file.Close()
		}
	}()
	for i, kind := range []string{"net", "ipc", "uts", "pid", "mnt"} {
		file, err := open(kind)
		if err != nil {
			return nil, err
		}
		files[i] = file
	}
	ns := Namespaces{Net: files[0], IPC: files[1], UTS: files[2], PID: files[3]}
	return l.launch(spec, ns, streams, 0, files[4])
}

func (l Launcher) launch(spec Spec, ns Namespaces, streams Streams, flags uintptr, mounts *os.File) (*Process, error) {
	specRead, specWrite, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("create a pipe: %w", err)
	}
	defer specWrite.Close()
	reportRead, reportWrite, err := os.Pipe()
	if err != nil {
		_ = specRead.Close()
		return nil, fmt.Errorf("create a pipe: %w", err)
	}
	defer reportRead.Close()

	cmd := exec.Command(l.Binary, "launch")
	cmd.Env = []string{}
	if streams.Stdin != nil {
		cmd.Stdin = streams.Stdin
	}
	cmd.Stdout, cmd.Stderr = streams.Stdout, streams.Stderr
	cmd.ExtraFiles = []*os.File{specRead, reportWrite}
	if mounts != nil {
		cmd.ExtraFiles = append(cmd.ExtraFiles, mounts)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: flags, Setsid: true, Setctty: streams.Terminal}
	err = OnOwnThread(func() error {
		if err := ns.join(); err != nil {
			return err
		}
		return cmd.Start()
	})
	_ = specRead.Close()
	_ = reportWrite.Close()
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", l.Binary, err)
	}
	process := &Process{process: cmd.Process}
	if err := process.sendSpec(spec, specWrite, reportRead); err != nil {
		_ = cmd.Process.Kill()
		_, _ = cmd.Process.Wait()
		return nil, err
	}
	return process, nil
}

// sendSpec sends the spec to the process and waits until it has executed the container's program.
func (p *Process) sendSpec(spec Spec, to io.WriteCloser, from io.Reader) error {
	if err := json.NewEncoder(to).Encode(spec); err != nil {
		return fmt.Errorf("send the container spec: %w", err)
	}
	if err := to.Close(); err != nil {
		return fmt.Errorf("send the container spec: %w", err)
	}
	// A successful exec closes the pipe. The last report decides the result.
	var last Report
	lines := bufio.NewScanner(from)
	for lines.Scan() {
		if err := json.Unmarshal(lines.Bytes(), &last); err != nil {
			return fmt.Errorf("read the container's start report: %w", err)
		}
	}
	if last.Error != "" {
		return errors.New(last.Error)
	}
	if last.HostPid == 0 {
		return errors.New("the container process exited before executing its program")
	}
	p.HostPid = last.HostPid
	return nil
}

// Wait waits for the process to exit and returns its exit code, which is 128 plus the signal number if a signal killed
// it.
func (p *Process) Wait() (exitCode int, signal syscall.Signal) {
	state, err := p.process.Wait()
	if p.podman != nil {
		p.podman.remove()
	}
	if err != nil {
		return 255, 0
	}
	status, ok := state.Sys().(syscall.WaitStatus)
	if ok && status.Signaled() {
		return 128 + int(status.Signal()), status.Signal()
	}
	return state.ExitCode(), 0
}

// Signal sends a signal to the process. It does nothing if the process has exited.
func (p *Process) Signal(signal syscall.Signal) {
	_ = p.process.Signal(signal)
}

func (n Namespaces) join() error {
	for _, ns := range []struct {
		file *os.File
		kind int
	}{{n.Net, unix.CLONE_NEWNET}, {n.IPC, unix.CLONE_NEWIPC}, {n.UTS, unix.CLONE_NEWUTS}, {n.PID, unix.CLONE_NEWPID}} {
		if ns.file == nil {
			continue
		}
		if err := unix.Setns(int(ns.file.Fd()), ns.kind); err != nil {
			return fmt.Errorf("join a namespace of the pod: %w", err)
		}
	}
	return nil
}

// Reserves the main thread for the main goroutine, so that OnOwnThread never gets it. The runtime cannot discard that
// thread, and /proc/self shows its namespaces.
func init() { runtime.LockOSThread() }

// OnOwnThread runs the function on a dedicated thread that exits afterwards, so that the function can change the
// thread's namespaces.
func OnOwnThread(run func() error) error {
	done := make(chan error, 1)
	go func() {
		// The thread is never unlocked, so the runtime discards it instead of reusing it.
		runtime.LockOSThread()
		done <- run()
	}()
	return <-done
}
