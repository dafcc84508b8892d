package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	v1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/third_party/forked/golang/expansion"

	"haptic.rs/cluster/container"
	"haptic.rs/cluster/image"
)

// containerSpec builds the spec for the container's next run.
func (c *podContainer) containerSpec() (container.Spec, error) {
	pod := c.worker.snapshot()
	img, err := c.worker.agent.cfg.Images.Find(c.spec.Image)
	if err != nil {
		return container.Spec{}, &startError{reason: "ErrImagePull", event: "Failed", err: err}
	}
	security, err := securityOf(pod, c.spec, img)
	if err != nil {
		return container.Spec{}, &startError{reason: "CreateContainerConfigError", event: "Failed", err: err}
	}
	variables, err := c.environment(img, security.User)
	if err != nil {
		return container.Spec{}, &startError{reason: "CreateContainerConfigError", event: "Failed", err: err}
	}
	mounts, err := c.mounts(img, variables)
	if err != nil {
		return container.Spec{}, &startError{reason: "CreateContainerConfigError", event: "Failed", err: err}
	}
	command := img.Command(expand(c.spec.Command, variables), expand(c.spec.Args, variables))
	if len(command) == 0 {
		return container.Spec{}, &startError{reason: "CreateContainerError", event: "Failed", err: errors.New("no command specified in the image or the pod")}
	}
	dir := c.spec.WorkingDir
	if dir == "" {
		dir = img.WorkingDir
	}
	var engine *container.Engine
	if len(img.Podman) > 0 {
		engine = &container.Engine{Command: img.Podman, Image: c.spec.Image, MemoryLimit: c.spec.Resources.Limits.Memory().Value()}
	}
	return container.Spec{
		Root: c.worker.agent.rootMount(), Engine: engine, HostProc: c.worker.agent.cfg.HostProc,
		Args: command, Env: asPairs(variables), Dir: dir, Mounts: mounts, Security: security,
	}, nil
}

// mounts returns the image's binds, the per-pod files and the volume mounts.
func (c *podContainer) mounts(img image.Image, variables map[string]string) ([]container.Mount, error) {
	var mounts []container.Mount
	for target, source := range img.Binds {
		mounts = append(mounts, container.Mount{Source: source, Target: target, ReadOnly: true})
	}
	for target, source := range img.Caches {
		mounts = append(mounts, container.Mount{Source: source, Target: target})
	}
	mounted := map[string]bool{}
	for _, mount := range c.spec.VolumeMounts {
		source, err := c.volumeSource(mount, variables)
		if err != nil {
			return nil, fmt.Errorf("mount at %s: %w", mount.MountPath, err)
		}
		if err := createCacheParents(img.Caches, mount.MountPath, source); err != nil {
			return nil, fmt.Errorf("mount at %s: %w", mount.MountPath, err)
		}
		mounted[filepath.Clean(mount.MountPath)] = true
		mounts = append(mounts, container.Mount{
			Source: source, Target: mount.MountPath, ReadOnly: mount.ReadOnly || c.worker.volumes.ReadOnly(mount.Name),
		})
	}
	for _, name := range networkFiles {
		if target := "/etc/" + name; !mounted[target] {
			mounts = append(mounts, container.Mount{Source: filepath.Join(c.worker.dir, name), Target: target})
		}
	}
	path := c.terminationPath()
	if err := os.WriteFile(path, nil, 0o666); err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o666); err != nil {
		return nil, err
	}
	target := c.spec.TerminationMessagePath
	if target == "" {
		target = v1.TerminationMessagePathDefault
	}
	return append(mounts, container.Mount{Source: path, Target: target}), nil
}

// createCacheParents creates the directories between a volume and the caches inside it. They belong to the owner of
// the cache, because the container may keep other files in them.
func createCacheParents(caches map[string]string, mountPath, volume string) error {
	for target, source := range caches {
		relative, isInside := strings.CutPrefix(target, filepath.Clean(mountPath)+"/")
		if !isInside {
			continue
		}
		var owner syscall.Stat_t
		if err := syscall.Stat(source, &owner); err != nil {
			return fmt.Errorf("stat the cache %s: %w", source, err)
		}
		if err := os.MkdirAll(filepath.Join(volume, relative), 0o700); err != nil {
			return err
		}
		for parent := filepath.Dir(relative); parent != "."; parent = filepath.Dir(parent) {
			if err := os.Chown(filepath.Join(volume, parent), int(owner.Uid), int(owner.Gid)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *podContainer) volumeSource(mount v1.VolumeMount, variables map[string]string) (string, error) {
	source, err := c.worker.volumes.Path(mount.Name)
	if err != nil {
		return "", err
	}
	sub := mount.SubPath
	if mount.SubPathExpr != "" {
		sub = expansion.Expand(mount.SubPathExpr, expansion.MappingFuncFor(variables))
	}
	if sub == "" {
		return source, nil
	}
	return subPath(source, sub)
}

// subPath resolves a path inside a volume, following symlinks, and fails if it escapes the volume. A missing path is
// created as a directory.
func subPath(volume, sub string) (string, error) {
	if !filepath.IsLocal(sub) {
		return "", fmt.Errorf("subPath %q escapes the volume", sub)
	}
	path := filepath.Join(volume, sub)
	resolved, err := filepath.EvalSymlinks(path)
	if errors.Is(err, os.ErrNotExist) {
		if err := os.MkdirAll(path, 0o777); err != nil {
			return "", fmt.Errorf("create subPath %q: %w", sub, err)
		}
		// Give the directory the same permissions as the volume.
		if info, err := os.Stat(volume); err == nil {
			_ = os.Chmod(path, info.Mode())
		}
		return path, nil
	}
	if err != nil {
		return "", fmt.Errorf("subPath %q: %w", sub, err)
	}
	base, err := filepath.EvalSymlinks(volume)
	if err != nil {
		return "", fmt.Errorf("subPath %q: %w", sub, err)
	}
	if resolved != base && !strings.HasPrefix(resolved, base+"/") {
		return "", fmt.Errorf("subPath %q escapes the volume", sub)
	}
	return resolved, nil
}

// securityOf returns the container's identity and privileges. The container's security context overrides the pod's,
// which overrides the image.
func securityOf(pod *v1.Pod, spec *v1.Container, img image.Image) (container.Security, error) {
	podContext := pod.Spec.SecurityContext
	if podContext == nil {
		podContext = &v1.PodSecurityContext{}
	}
	own := spec.SecurityContext
	if own == nil {
		own = &v1.SecurityContext{}
	}
	s := container.Security{User: img.User, Group: img.User}
	if img.Group != nil {
		s.Group = *img.Group
	}
	if user := first(own.RunAsUser, podContext.RunAsUser); user != nil {
		if int(*user) != img.User {
			s.Group = 0
		}
		s.User = int(*user)
	}
	if group := first(own.RunAsGroup, podContext.RunAsGroup); group != nil {
		s.Group = int(*group)
	}
	if nonRoot := first(own.RunAsNonRoot, podContext.RunAsNonRoot); nonRoot != nil && *nonRoot && s.User == 0 {
		return s, errors.New("container has runAsNonRoot and image will run as root")
	}
	for _, group := range podContext.SupplementalGroups {
		s.Groups = append(s.Groups, int(group))
	}
	if podContext.FSGroup != nil {
		s.Groups = append(s.Groups, int(*podContext.FSGroup))
	}
	s.Privileged = own.Privileged != nil && *own.Privileged
	s.ReadOnlyRoot = own.ReadOnlyRootFilesystem != nil && *own.ReadOnlyRootFilesystem
	s.NoNewPrivileges = own.AllowPrivilegeEscalation != nil && !*own.AllowPrivilegeEscalation
	s.Capabilities = capabilitiesOf(own.Capabilities)
	if profile := first(own.SeccompProfile, podContext.SeccompProfile); profile != nil {
		s.Seccomp = profile.Type == v1.SeccompProfileTypeRuntimeDefault
	}
	return s, nil
}

func capabilitiesOf(requested *v1.Capabilities) []string {
	enabled := map[string]bool{}
	for _, name := range container.DefaultCapabilities() {
		enabled[name] = true
	}
	if requested != nil {
		for _, name := range requested.Drop {
			if strings.EqualFold(string(name), "ALL") {
				enabled = map[string]bool{}
				break
			}
			delete(enabled, strings.TrimPrefix(strings.ToUpper(string(name)), "CAP_"))
		}
		for _, name := range requested.Add {
			enabled[strings.TrimPrefix(strings.ToUpper(string(name)), "CAP_")] = true
		}
	}
	names := make([]string, 0, len(enabled))
	for name := range enabled {
		names = append(names, name)
	}
	return names
}

func first[T any](values ...*T) *T {
	for _, value := range values {
		if value != nil {
			return value
		}
	}
	return nil
}
