package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"haptic.rs/cluster/container"
)

type containerKind int

const (
	initContainer containerKind = iota
	sidecarContainer
	mainContainer
)

// minGrace is the minimum time between SIGTERM and SIGKILL, as in the kubelet.
const minGrace = 2 * time.Second

// maxMessageLength is the maximum size of a termination message.
const maxMessageLength = 4096

// podContainer is one container of a pod, across all its restarts.
type podContainer struct {
	worker *worker
	spec   *v1.Container
	index  int
	kind   containerKind
	// startedOnce is closed when the container has first started and passed its startup probe.
	startedOnce chan struct{}
	onceStarted sync.Once

	// The worker's mutex guards the fields below.
	state, last    v1.ContainerState
	restarts       int32
	ready, started bool
	process        *container.Process
	// launched is the spec of the latest run.
	launched container.Spec
	id       string
	runs     int
	// times and previousTimes belong to the logs of the latest run and the one before it.
	times, previousTimes *logTimes
}

func kindOfInit(spec *v1.Container) containerKind {
	if spec.RestartPolicy != nil && *spec.RestartPolicy == v1.ContainerRestartPolicyAlways {
		return sidecarContainer
	}
	return initContainer
}

func newPodContainer(w *worker, spec *v1.Container, index int, kind containerKind) *podContainer {
	reason := "ContainerCreating"
	if len(w.pod.Spec.InitContainers) > 0 {
		reason = "PodInitializing"
	}
	return &podContainer{
		worker: w, spec: spec, index: index, kind: kind, startedOnce: make(chan struct{}),
		state: v1.ContainerState{Waiting: &v1.ContainerStateWaiting{Reason: reason}},
	}
}

// run runs the container and restarts it according to its policy. It reports whether the last run succeeded.
func (c *podContainer) run(alive context.Context) (succeeded bool) {
	backoff := backoff{}
	for alive.Err() == nil {
		process, err := c.start()
		if err != nil {
			c.reportStartError(err)
			if !c.canRetry(err) {
				return false
			}
			if !sleep(alive, backoff.next(0)) {
				c.markTerminated()
				return false
			}
			continue
		}
		startedAt := time.Now()
		code := c.supervise(alive, process)
		if alive.Err() != nil {
			return code == 0
		}
		if !c.shouldRestart(code) {
			return code == 0
		}
		delay := backoff.next(time.Since(startedAt))
		c.waitForRestart(code, delay)
		if !sleep(alive, delay) {
			c.markTerminated()
			return false
		}
		c.change(func() { c.restarts++ })
	}
	c.markTerminated()
	return false
}

// shouldRestart reports whether the container is restarted after it exits with the given code.
func (c *podContainer) shouldRestart(code int) bool {
	policy := c.worker.snapshot().Spec.RestartPolicy
	switch {
	case c.kind == sidecarContainer:
		return true
	case c.kind == initContainer && code == 0:
		return false
	case c.kind == initContainer:
		return policy != v1.RestartPolicyNever
	case policy == v1.RestartPolicyAlways:
		return true
	default:
		return policy == v1.RestartPolicyOnFailure && code != 0
	}
}

// start starts the container once and updates its state before returning.
func (c *podContainer) start() (*container.Process, error) {
	spec, err := c.containerSpec()
	if err != nil {
		return nil, err
	}
	log, err := c.openLog()
	if err != nil {
		return nil, err
	}
	defer log.Close()
	c.worker.mutex.Lock()
	namespaces := c.worker.namespaces
	c.worker.mutex.Unlock()
	process, err := c.worker.agent.cfg.Launcher.Start(spec, namespaces, container.Streams{Stdout: log, Stderr: log})
	if err != nil {
		return nil, &startError{reason: "RunContainerError", event: "Failed", final: true, err: err}
	}
	c.change(func() {
		c.process, c.launched, c.id = process, spec, process.ID()
		c.state = v1.ContainerState{Running: &v1.ContainerStateRunning{StartedAt: metav1.Now()}}
		c.started, c.ready = false, false
	})
	c.worker.event(v1.EventTypeNormal, "Started", "Started container "+c.spec.Name)
	return process, nil
}

// supervise probes a running container, stops it when required and returns its exit code.
func (c *podContainer) supervise(alive context.Context, process *container.Process) int {
	running, markExited := context.WithCancel(context.Background())
	type exit struct {
		code   int
		signal syscall.Signal
	}
	exited := make(chan exit, 1)
	go func() {
		code, signal := process.Wait()
		markExited()
		exited <- exit{code, signal}
	}()
	if log, err := os.Open(c.logPath(-1)); err == nil {
		go c.times.record(running, log)
	}
	unhealthy := make(chan string, 1)
	// Wait for the probes before the final state change, so that they cannot overwrite it.
	var probes sync.WaitGroup
	probes.Go(func() { c.probe(alive, running, process, unhealthy) })
	select {
	case <-running.Done():
	case reason := <-unhealthy:
		c.worker.event(v1.EventTypeNormal, "Killing", reason)
		c.terminate(running, process, c.killGrace())
	case <-alive.Done():
		c.worker.event(v1.EventTypeNormal, "Killing", "Stopping container "+c.spec.Name)
		c.terminate(running, process, c.worker.grace())
	}
	last := <-exited
	probes.Wait()
	c.recordExit(last.code, last.signal)
	return last.code
}

// terminate runs the preStop hook, sends SIGTERM, and sends SIGKILL when the grace period expires.
func (c *podContainer) terminate(running context.Context, process *container.Process, grace time.Duration) {
	deadline := time.Now().Add(grace)
	graceful, cancel := context.WithCancel(running)
	defer cancel()
	defer context.AfterFunc(c.worker.forced, cancel)()
	if c.spec.Lifecycle != nil && c.spec.Lifecycle.PreStop != nil {
		limited, release := context.WithDeadline(graceful, deadline)
		err := c.hook(limited, process, c.spec.Lifecycle.PreStop)
		release()
		if err != nil && running.Err() == nil {
			c.worker.event(v1.EventTypeWarning, "FailedPreStopHook", fmt.Sprintf("PreStopHook failed: %v", err))
		}
	}
	process.Signal(syscall.SIGTERM)
	// Allow at least minGrace, even if the hook used up the grace period.
	sleep(graceful, max(time.Until(deadline), minGrace))
	if running.Err() == nil {
		process.Signal(syscall.SIGKILL)
	}
	<-running.Done()
}

func (c *podContainer) killGrace() time.Duration {
	if probe := c.spec.LivenessProbe; probe != nil && probe.TerminationGracePeriodSeconds != nil {
		return time.Duration(*probe.TerminationGracePeriodSeconds) * time.Second
	}
	return c.worker.grace()
}

// recordExit records the container's terminated state.
func (c *podContainer) recordExit(code int, signal syscall.Signal) {
	terminated := &v1.ContainerStateTerminated{
		ExitCode: int32(code), Signal: int32(signal), Reason: "Error", FinishedAt: metav1.Now(), ContainerID: c.id,
		Message: c.terminationMessage(code),
	}
	if code == 0 {
		terminated.Reason = "Completed"
	}
	c.change(func() {
		if c.state.Running != nil {
			terminated.StartedAt = c.state.Running.StartedAt
		}
		c.state = v1.ContainerState{Terminated: terminated}
		c.process, c.ready, c.started = nil, false, false
		// A regular init container stays ready once it has succeeded.
		if c.kind == initContainer {
			c.ready = code == 0
		}
	})
}

func (c *podContainer) waitForRestart(code int, delay time.Duration) {
	c.change(func() {
		c.last = c.state
		if delay > 0 {
			c.state = v1.ContainerState{Waiting: &v1.ContainerStateWaiting{
				Reason:  "CrashLoopBackOff",
				Message: fmt.Sprintf("back-off %s restarting failed container=%s pod=%s_%s(%s)", delay, c.spec.Name, c.worker.name, c.worker.namespace, c.worker.uid),
			}}
		}
	})
	if delay > 0 {
		c.worker.event(v1.EventTypeWarning, "BackOff", fmt.Sprintf("Back-off restarting failed container %s, which exited with code %d", c.spec.Name, code))
	}
}

// markTerminated sets the terminated state on a container that was waiting to restart or never ran.
func (c *podContainer) markTerminated() {
	c.change(func() {
		switch {
		case c.state.Terminated != nil:
		case c.last.Terminated != nil:
			c.state, c.last = c.last, v1.ContainerState{}
		default:
			c.state = v1.ContainerState{Terminated: &v1.ContainerStateTerminated{
				ExitCode: 137, Reason: "ContainerStatusUnknown", Message: "The container was not running when the pod was terminated",
			}}
		}
	})
}

func (c *podContainer) change(apply func()) {
	c.worker.mutex.Lock()
	apply()
	c.worker.mutex.Unlock()
	signal(c.worker.dirty)
}

// openLog rotates the log and opens it for the next run. The unnumbered file is always the latest.
func (c *podContainer) openLog() (*os.File, error) {
	current := c.logPath(-1)
	if c.runs > 0 {
		if err := os.Rename(current, c.logPath(c.runs-1)); err != nil {
			return nil, &startError{reason: "CreateContainerError", event: "Failed", err: err}
		}
	}
	file, err := os.OpenFile(current, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, &startError{reason: "CreateContainerError", event: "Failed", err: err}
	}
	c.change(func() {
		c.runs++
		c.times, c.previousTimes = &logTimes{}, c.times
	})
	return file, nil
}

// logPath returns the log path for a zero-based run number, or for the latest run if run is negative.
func (c *podContainer) logPath(run int) string {
	if run < 0 {
		return filepath.Join(c.worker.logs, c.spec.Name+".log")
	}
	return filepath.Join(c.worker.logs, fmt.Sprintf("%s.%d.log", c.spec.Name, run))
}

func (c *podContainer) terminationPath() string {
	return filepath.Join(c.worker.dir, "termination", c.spec.Name)
}

func (c *podContainer) terminationMessage(code int) string {
	path := c.terminationPath()
	content, err := os.ReadFile(path)
	if err == nil && len(content) == 0 && code != 0 && c.spec.TerminationMessagePolicy == v1.TerminationMessageFallbackToLogsOnError {
		content, err = os.ReadFile(c.logPath(-1))
	}
	if err != nil {
		return ""
	}
	if len(content) > maxMessageLength {
		content = content[len(content)-maxMessageLength:]
	}
	return string(content)
}
