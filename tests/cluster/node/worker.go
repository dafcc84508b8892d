package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"haptic.rs/cluster/container"
	"haptic.rs/cluster/network"
	"haptic.rs/cluster/volume"
)

// retryInterval is the delay between attempts to set up a pod's dependencies, such as a volume for a missing Secret.
const retryInterval = time.Second

// worker manages the lifecycle of one pod.
type worker struct {
	agent           *Agent
	namespace, name string
	uid             types.UID
	hostAddress     string
	volumes         *volume.Set
	// dir contains the pod's files, and logs contains its container logs.
	dir, logs string

	// dirty triggers a status write, and refresh triggers a volume update.
	dirty, refresh chan struct{}
	// stopping is cancelled to stop the pod gracefully, forced to kill it immediately, and deleted to remove its API
	// object.
	stopping    context.Context
	stop        context.CancelCauseFunc
	forced      context.Context
	forceStop   context.CancelFunc
	deleted     context.Context
	markDeleted context.CancelFunc
	// done means that the worker has finished, and removed that the API object is gone. The agent's mutex guards both.
	done, removed bool

	// writing serialises status writes.
	writing    sync.Mutex
	mutex      sync.Mutex
	pod        *v1.Pod
	containers []*podContainer
	address    string
	namespaces container.Namespaces
	// prepared is set once the pod has a network, and initialized once its init containers have finished.
	prepared, initialized bool
	// phase, reason and message are set when the pod reaches a terminal phase.
	phase           v1.PodPhase
	reason, message string
	// deadline is the end of a deleted pod's grace period.
	deadline   time.Time
	graceGiven int64
	written    *v1.PodStatus
}

func newWorker(a *Agent, pod *v1.Pod, hostAddress string) *worker {
	dir := filepath.Join(a.cfg.Dir, "volumes", string(pod.UID))
	w := &worker{
		agent: a, namespace: pod.Namespace, name: pod.Name, uid: pod.UID, hostAddress: hostAddress, pod: pod,
		dir: dir, logs: filepath.Join(a.cfg.Dir, "pods", pod.Namespace+"_"+pod.Name),
		volumes: volume.NewSet(a.volumeSources(), filepath.Join(dir, "volumes"), pod),
		dirty:   make(chan struct{}, 1), refresh: make(chan struct{}, 1),
	}
	w.stopping, w.stop = context.WithCancelCause(context.Background())
	w.forced, w.forceStop = context.WithCancel(context.Background())
	w.deleted, w.markDeleted = context.WithCancel(context.Background())
	for i := range pod.Spec.InitContainers {
		w.containers = append(w.containers, newPodContainer(w, &pod.Spec.InitContainers[i], i, kindOfInit(&pod.Spec.InitContainers[i])))
	}
	for i := range pod.Spec.Containers {
		w.containers = append(w.containers, newPodContainer(w, &pod.Spec.Containers[i], i, mainContainer))
	}
	return w
}

// update applies a change to the pod, and starts termination if the pod is being deleted.
func (w *worker) update(pod *v1.Pod) {
	w.mutex.Lock()
	changed := w.pod.ResourceVersion != pod.ResourceVersion
	w.pod = pod
	deletedAt := pod.DeletionTimestamp
	if grace := pod.DeletionGracePeriodSeconds; deletedAt != nil && grace != nil && (w.deadline.IsZero() || w.graceGiven != *grace) {
		// Count from now, because the deletion timestamp has only second precision.
		given := time.Duration(*grace) * time.Second
		if !w.deadline.IsZero() || given == 0 {
			// Containers that are already terminating still use the previous deadline.
			time.AfterFunc(given, w.forceStop)
		}
		w.deadline, w.graceGiven = time.Now().Add(given), *grace
	}
	w.mutex.Unlock()
	w.volumes.SetPod(pod)
	if deletedAt != nil {
		w.stop(errDeleted)
		w.markDeleted()
	}
	if changed {
		signal(w.dirty)
		signal(w.refresh)
	}
}

// handleRemoval kills a pod whose API object is already gone.
func (w *worker) handleRemoval() {
	w.stop(errDeleted)
	w.forceStop()
	w.markDeleted()
}

func (w *worker) terminating() bool { return w.stopping.Err() != nil }

// run manages the pod until its API object is gone or the cluster stops.
func (w *worker) run(ctx context.Context) {
	status := make(chan struct{})
	go w.writeStatuses(ctx, status)
	defer close(status)
	defer w.forceStop()

	release, err := w.prepare(ctx)
	if err == nil {
		syncCtx, stopSync := context.WithCancel(ctx)
		var syncer sync.WaitGroup
		syncer.Go(func() { w.syncVolumes(syncCtx) })
		w.runContainers(ctx)
		stopSync()
		syncer.Wait()
	} else if !w.terminating() && ctx.Err() == nil {
		w.reportSandboxError(err)
	}
	if release != nil {
		release()
	}
	signal(w.dirty)
	select {
	case <-w.deleted.Done():
		w.deletePod(ctx)
	case <-ctx.Done():
	}
}

// prepare creates the pod's directories, network and volumes. It retries the volumes until they succeed or the pod is
// stopped.
func (w *worker) prepare(ctx context.Context) (release func(), err error) {
	if err := w.createDirs(); err != nil {
		return nil, err
	}
	releaseNetwork, err := w.createNetwork()
	if err != nil {
		return nil, err
	}
	release = func() {
		releaseNetwork()
		w.volumes.Remove()
		_ = os.RemoveAll(w.dir)
	}
	for {
		_, err := w.volumes.Write(ctx)
		if err == nil {
			return release, nil
		}
		w.event(v1.EventTypeWarning, "FailedMount", err.Error())
		select {
		case <-w.refresh:
		case <-time.After(retryInterval):
		case <-w.stopping.Done():
			return release, err
		case <-ctx.Done():
			return release, err
		}
	}
}

func (w *worker) createDirs() error {
	// Keep the logs of a previous pod with the same name.
	for n := 1; exists(w.logs); n++ {
		earlier := w.logs + "." + strconv.Itoa(n)
		if exists(earlier) {
			continue
		}
		if err := os.Rename(w.logs, earlier); err != nil {
			return fmt.Errorf("keep the logs of a previous pod: %w", err)
		}
	}
	for _, dir := range []string{w.logs, filepath.Join(w.dir, "volumes"), filepath.Join(w.dir, "termination")} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("create the pod's directories: %w", err)
		}
	}
	return nil
}

func (w *worker) createNetwork() (release func(), err error) {
	pod := w.snapshot()
	var namespaces container.Namespaces
	address := w.hostAddress
	var closers []func()
	release = func() {
		for _, closer := range closers {
			closer()
		}
	}
	if !pod.Spec.HostNetwork {
		cfg := network.PodConfig{Hostname: hostname(pod), Sysctls: map[string]string{}}
		if pod.Spec.SecurityContext != nil {
			for _, sysctl := range pod.Spec.SecurityContext.Sysctls {
				cfg.Sysctls[sysctl.Name] = sysctl.Value
			}
		}
		// Like the kubelet, retry until the pod is stopped.
		podNetwork, err := w.agent.network.Add(cfg)
		for ; err != nil; podNetwork, err = w.agent.network.Add(cfg) {
			w.reportSandboxError(err)
			if !sleep(w.stopping, retryInterval) {
				return release, err
			}
		}
		closers = append(closers, podNetwork.Remove)
		if err := podNetwork.Publish(hostPorts(pod, w.hostAddress)); err != nil {
			release()
			return func() {}, err
		}
		namespaces, address = podNetwork.Namespaces, podNetwork.Address
	}
	if pod.Spec.ShareProcessNamespace != nil && *pod.Spec.ShareProcessNamespace {
		namespace, end, err := w.agent.cfg.Launcher.ProcessNamespace()
		if err != nil {
			release()
			return func() {}, err
		}
		closers = append([]func(){end}, closers...)
		namespaces.PID = namespace
	}
	w.mutex.Lock()
	w.namespaces, w.address, w.prepared = namespaces, address, true
	w.mutex.Unlock()
	signal(w.dirty)
	return release, w.writeNetworkFiles(pod, address)
}

// hostPorts returns the host ports of the pod's containers. SCTP is not supported.
func hostPorts(pod *v1.Pod, node string) []network.HostPort {
	var ports []network.HostPort
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, port := range container.Ports {
			if port.HostPort == 0 || port.Protocol == v1.ProtocolSCTP {
				continue
			}
			address := node
			if port.HostIP != "" {
				address = port.HostIP
			}
			protocol := strings.ToLower(string(port.Protocol))
			ports = append(ports, network.HostPort{Address: address, Protocol: protocol, Port: port.HostPort, PodPort: port.ContainerPort})
		}
	}
	return ports
}

// syncVolumes updates the volumes when a source object or the pod changes, and before a token expires.
func (w *worker) syncVolumes(ctx context.Context) {
	wait := time.Duration(0)
	for {
		select {
		case <-w.refresh:
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
		renewal, err := w.volumes.Write(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && w.terminating():
			wait = time.Hour
		case err != nil:
			w.event(v1.EventTypeWarning, "FailedMount", err.Error())
			wait = retryInterval
		case renewal.IsZero():
			wait = time.Hour
		default:
			wait = max(time.Until(renewal), retryInterval)
		}
	}
}

// deletePod deletes the API object once the pod has been cleaned up.
func (w *worker) deletePod(ctx context.Context) {
	now := int64(0)
	options := metav1.DeleteOptions{GracePeriodSeconds: &now, Preconditions: metav1.NewUIDPreconditions(string(w.uid))}
	for w.snapshot().DeletionTimestamp != nil {
		w.flush(ctx)
		err := w.agent.cfg.Client.CoreV1().Pods(w.namespace).Delete(ctx, w.name, options)
		if err == nil || apierrors.IsNotFound(err) || apierrors.IsConflict(err) || !sleep(ctx, retryInterval/4) {
			return
		}
	}
}

func (w *worker) snapshot() *v1.Pod {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.pod
}

func (w *worker) event(kind, reason, message string) {
	w.agent.recorder.Event(w.snapshot(), kind, reason, message)
}

// reportSandboxError writes the error to an Event and to the log, which outlives the Event.
func (w *worker) reportSandboxError(err error) {
	w.event(v1.EventTypeWarning, "FailedCreatePodSandBox", err.Error())
	w.agent.cfg.Log(fmt.Sprintf("pod %s/%s: %v", w.namespace, w.name, err))
}

func (w *worker) processes() []ContainerProcess {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	var all []ContainerProcess
	for _, ctr := range w.containers {
		process := ContainerProcess{Container: ctr.spec.Name, Restarts: ctr.restarts}
		if ctr.process != nil {
			process.Pid = ctr.process.HostPid
		}
		all = append(all, process)
	}
	return all
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
