package launch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"

	"golang.org/x/sys/unix"

	"haptic.rs/cluster/container"
)

var (
	runtimeDirs = []string{"etc", "dev", "proc", "sys"}
	// systemDirs contain the host's programs and libraries. Most are symlinks into /usr.
	systemDirs = []string{"usr", "bin", "sbin", "lib", "lib32", "lib64", "libx32"}
	// systemFiles are the entries of /etc that are shared from the host. The rest of /etc belongs to the container, so
	// that volumes can be mounted anywhere in it.
	systemFiles = []string{
		"alternatives", "ca-certificates", "ca-certificates.conf", "group", "ld.so.cache", "ld.so.conf", "ld.so.conf.d",
		"localtime", "mime.types", "nsswitch.conf", "passwd", "pki", "protocols", "services", "ssl",
	}
)

// root is the directory tree that becomes the container's root file system.
type root struct {
	path     string
	overlaid map[string]bool
}

func buildRoot(spec container.Spec) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	if err := unix.Mount("container", spec.Root, "tmpfs", unix.MS_NODEV, "mode=755"); err != nil {
		return fmt.Errorf("mount the container's root: %w", err)
	}
	r := &root{path: spec.Root, overlaid: map[string]bool{}}
	if err := r.createLayout(); err != nil {
		return err
	}
	if err := r.populateFromHost(); err != nil {
		return err
	}
	// Mount /dev first, because some volumes are mounted under it.
	if err := r.mountDevices(); err != nil {
		return err
	}
	// Mount parents before their children.
	mounts := append([]container.Mount(nil), spec.Mounts...)
	sort.SliceStable(mounts, func(i, j int) bool {
		return strings.Count(filepath.Clean(mounts[i].Target), "/") < strings.Count(filepath.Clean(mounts[j].Target), "/")
	})
	for _, mount := range mounts {
		if err := r.bind(mount); err != nil {
			return err
		}
	}
	if err := r.mountKernel(spec.Security.Privileged); err != nil {
		return err
	}
	return r.pivot(spec.Security.ReadOnlyRoot)
}

// createLayout creates the directories that a container runtime adds to every image.
func (r *root) createLayout() error {
	for _, dir := range runtimeDirs {
		if err := os.Mkdir(filepath.Join(r.path, dir), 0o755); err != nil {
			return fmt.Errorf("create the container's root directories: %w", err)
		}
	}
	// The upper overlay layers live on a tmpfs that the /proc mount hides later.
	if err := unix.Mount("upper", filepath.Join(r.path, "proc"), "tmpfs", 0, "mode=700"); err != nil {
		return fmt.Errorf("mount the tmpfs for overlay layers: %w", err)
	}
	return nil
}

// populateFromHost creates the usual directories and shares the host's programs and libraries.
func (r *root) populateFromHost() error {
	for _, dir := range []string{"home", "mnt", "opt", "root", "run", "srv", "tmp", "var", "var/cache", "var/lib", "var/log", "var/tmp"} {
		if err := os.MkdirAll(filepath.Join(r.path, dir), 0o755); err != nil {
			return fmt.Errorf("create the container's root directories: %w", err)
		}
	}
	for _, dir := range []string{"tmp", "var/tmp"} {
		if err := os.Chmod(filepath.Join(r.path, dir), 0o777|os.ModeSticky); err != nil {
			return fmt.Errorf("create the container's root directories: %w", err)
		}
	}
	if err := os.Symlink("/run", filepath.Join(r.path, "var/run")); err != nil {
		return fmt.Errorf("create the container's root directories: %w", err)
	}
	for _, name := range systemDirs {
		if err := r.share(name); err != nil {
			return err
		}
	}
	for _, name := range systemFiles {
		if err := r.share("etc/" + name); err != nil {
			return err
		}
	}
	return nil
}

// share exposes a file, directory or symlink of the host read-only at the same path.
func (r *root) share(name string) error {
	source, target := filepath.Join("/", name), filepath.Join(r.path, name)
	info, err := os.Lstat(source)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("stat %s: %w", source, err)
	}
	if info.Mode()&os.ModeSymlink != 0 {
		link, err := os.Readlink(source)
		if err != nil {
			return fmt.Errorf("read the link %s: %w", source, err)
		}
		return os.Symlink(link, target)
	}
	if err := makeTarget(target, info.IsDir()); err != nil {
		return err
	}
	return bindMount(source, target, true)
}

func (r *root) bind(mount container.Mount) error {
	info, err := os.Stat(mount.Source)
	if err != nil {
		return fmt.Errorf("mount at %s: %w", mount.Target, err)
	}
	target, err := r.resolve(mount.Target)
	if err != nil {
		return fmt.Errorf("mount at %s: %w", mount.Target, err)
	}
	err = makeTarget(target, info.IsDir())
	if errors.Is(err, unix.EROFS) {
		if err = r.overlay(target); err == nil {
			err = makeTarget(target, info.IsDir())
		}
	}
	if err != nil {
		return fmt.Errorf("mount at %s: %w", mount.Target, err)
	}
	if err := bindMount(mount.Source, target, mount.ReadOnly); err != nil {
		return fmt.Errorf("mount at %s: %w", mount.Target, err)
	}
	return nil
}

// overlay mounts an overlayfs over the host directory that contains target, so that target can be created without
// modifying the host.
func (r *root) overlay(target string) error {
	relative, err := filepath.Rel(r.path, target)
	if err != nil {
		return err
	}
	top, _, _ := strings.Cut(relative, "/")
	if top == "etc" {
		top = strings.Join(strings.SplitN(relative, "/", 3)[:2], "/")
	}
	if r.overlaid[top] {
		return fmt.Errorf("create %s: %w", relative, unix.EROFS)
	}
	r.overlaid[top] = true
	layers := filepath.Join(r.path, "proc", strings.ReplaceAll(top, "/", "-"))
	upper, work := layers+"/upper", layers+"/work"
	for _, dir := range []string{upper, work} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", filepath.Join("/", top), upper, work)
	if err := unix.Mount("overlay", filepath.Join(r.path, top), "overlay", 0, options); err != nil {
		return fmt.Errorf("mount an overlay on /%s: %w", top, err)
	}
	return nil
}

// resolve resolves the symlinks in path relative to the container's root.
func (r *root) resolve(path string) (string, error) {
	resolved, rest := "/", strings.Split(filepath.Clean("/"+path), "/")
	for links := 0; len(rest) > 0; {
		next := filepath.Join(resolved, rest[0])
		rest = rest[1:]
		link, err := os.Readlink(filepath.Join(r.path, next))
		if err != nil {
			resolved = next
			continue
		}
		if links++; links > 40 {
			return "", unix.ELOOP
		}
		if filepath.IsAbs(link) {
			resolved = "/"
		}
		rest = append(strings.Split(link, "/"), rest...)
	}
	return filepath.Join(r.path, resolved), nil
}

func makeTarget(target string, isDir bool) error {
	if info, err := os.Stat(target); err == nil && info.IsDir() == isDir {
		return nil
	}
	if isDir {
		return os.MkdirAll(target, 0o755)
	}
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(target, os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return file.Close()
}

func bindMount(source, target string, readOnly bool) error {
	if err := unix.Mount(source, target, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("bind %s: %w", source, err)
	}
	if !readOnly {
		return nil
	}
	if err := unix.Mount("", target, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
		return fmt.Errorf("make %s read-only: %w", source, err)
	}
	return nil
}

func (r *root) pivot(readOnly bool) error {
	if err := os.Chdir(r.path); err != nil {
		return fmt.Errorf("change to the container's root: %w", err)
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return fmt.Errorf("pivot_root: %w", err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount the old root: %w", err)
	}
	if err := os.Chdir("/"); err != nil {
		return fmt.Errorf("change to the new root: %w", err)
	}
	if !readOnly {
		return nil
	}
	if err := unix.Mount("", "/", "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
		return fmt.Errorf("make the root read-only: %w", err)
	}
	for top := range r.overlaid {
		if err := unix.Mount("", "/"+top, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
			return fmt.Errorf("make /%s read-only: %w", top, err)
		}
	}
	return nil
}
