package image

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	goruntime "runtime"

	"haptic.rs/cluster/runtime"
)

var (
	// systemDirs contain the host's programs and libraries. Most are symbolic links into /usr.
	systemDirs = []string{"/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64"}
	// systemFiles are the entries of the host's /etc that programs need. The rest of /etc belongs to the container.
	systemFiles = []string{"/etc/alternatives", "/etc/ld.so.cache", "/etc/nsswitch.conf", "/etc/pki", "/etc/ssl"}
)

// generate builds an almost empty image, into which the runtime mounts the host files. Copying a debug binary into each
// node would take longer than most tests.
func (r *registry) generate(image Image) (descriptor, error) {
	layer, binds, err := skeleton()
	if err != nil {
		return descriptor{}, fmt.Errorf("write a layer: %w", err)
	}
	maps.Copy(binds, image.Binds)

	variables := map[string]string{"PATH": "/usr/local/bin:/usr/bin:/bin", runtime.BindsVariable: string(encode(binds))}
	maps.Copy(variables, image.Env)
	var environment []string
	for _, name := range sortedKeys(variables) {
		environment = append(environment, name+"="+variables[name])
	}
	group := image.User
	if image.Group != nil {
		group = *image.Group
	}

	stored := r.store("application/vnd.oci.image.layer.v1.tar", layer)
	config := r.store("application/vnd.oci.image.config.v1+json", encode(map[string]any{
		"os": "linux", "architecture": goruntime.GOARCH,
		"rootfs": map[string]any{"type": "layers", "diff_ids": []string{stored.Digest}},
		"config": map[string]any{
			"User": fmt.Sprintf("%d:%d", image.User, group), "Entrypoint": image.Entrypoint, "Cmd": image.Args,
			"Env": environment, "WorkingDir": image.WorkingDir,
		},
	}))
	manifest := map[string]any{"schemaVersion": 2, "mediaType": manifestType, "config": config, "layers": []descriptor{stored}}
	return r.store(manifestType, encode(manifest)), nil
}

// skeleton returns a layer with the usual directories and the host's links, and the binds for the rest of the system.
func skeleton() ([]byte, map[string]string, error) {
	entries := []tar.Header{
		{Name: "etc/", Typeflag: tar.TypeDir, Mode: 0o755},
		{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777},
	}
	binds := map[string]string{}
	for _, path := range append(systemDirs, systemFiles...) {
		if link, err := os.Readlink(path); err == nil {
			entries = append(entries, tar.Header{Name: path[1:], Typeflag: tar.TypeSymlink, Linkname: link})
		} else if _, err := os.Stat(path); err == nil {
			binds[path] = path
		}
	}

	var layer bytes.Buffer
	archive := tar.NewWriter(&layer)
	for _, entry := range entries {
		if err := archive.WriteHeader(&entry); err != nil {
			return nil, nil, err
		}
	}
	err := archive.Close()
	return layer.Bytes(), binds, err
}

// encode returns the JSON of maps, lists and plain values, which cannot fail.
func encode(value any) []byte {
	encoded, _ := json.Marshal(value)
	return encoded
}
