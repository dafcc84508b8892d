// Package container starts a process as a container, with its own root file system, namespaces, volumes, user and
// privileges. It is independent of Kubernetes; the node package fills in its Spec.
//
//	node ── Start(Spec, Namespaces) ──▶ haptic-pod launch ── exec ──▶ the container's main process
//
// The code that runs inside the new namespaces is in package launch. It is linked into a separate small binary, because
// starting the large one would initialise all of Kubernetes.
package container

// Spec describes the container process that `haptic-pod` executes. It is passed as JSON.
type Spec struct {
	// Root is an empty directory for the root file system. Mounts under it are visible only to the container.
	Root string `json:"root"`
	// Engine is set if podman runs the container instead of `haptic-pod`.
	Engine *Engine `json:"-"`
	// HostProc is the mount point of the host's procfs, used to look up the host PID.
	HostProc string   `json:"hostProc"`
	Args     []string `json:"args"`
	Env      []string `json:"env"`
	Dir      string   `json:"dir"`
	Mounts   []Mount  `json:"mounts"`
	Security Security `json:"security"`
	// Enter makes the process join a running container instead of starting one. Root and Mounts are then ignored.
	Enter bool `json:"enter"`
}

// Mount bind-mounts a file or directory into the container.
type Mount struct {
	Source   string `json:"source"`
	Target   string `json:"target"`
	ReadOnly bool   `json:"readOnly"`
}

// Security holds the identity and privileges of the process.
type Security struct {
	User   int   `json:"user"`
	Group  int   `json:"group"`
	Groups []int `json:"groups"`
	// Capabilities is the bounding set, without the CAP_ prefix. Root gets all of them, and other users get none.
	Capabilities    []string `json:"capabilities"`
	Privileged      bool     `json:"privileged"`
	ReadOnlyRoot    bool     `json:"readOnlyRoot"`
	NoNewPrivileges bool     `json:"noNewPrivileges"`
	// Seccomp enables a filter like the default profile of a container runtime.
	Seccomp bool `json:"seccomp"`
}

// File descriptors that `haptic-pod` inherits in addition to the standard streams.
const (
	SpecDescriptor   = 3
	ReportDescriptor = 4
	// MountDescriptor is the mount namespace to enter. It is only open if Spec.Enter is set.
	MountDescriptor = 5
)

// Report is the line that `haptic-pod` writes just before it executes the container's program, or when it fails.
type Report struct {
	HostPid int    `json:"hostPid,omitempty"`
	Error   string `json:"error,omitempty"`
}

// DefaultCapabilities returns the capabilities that container runtimes grant by default.
func DefaultCapabilities() []string {
	return []string{
		"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "NET_RAW",
		"SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
	}
}
