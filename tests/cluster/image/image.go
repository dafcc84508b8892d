// Package image replaces container images with a table that maps each image name to host files and a command.
package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"
)

// Image is one entry of the table.
type Image struct {
	Entrypoint []string `json:"entrypoint"`
	Args       []string `json:"args"`
	// Env holds the image's environment variables, which the pod can override.
	Env map[string]string `json:"env"`
	// Podman is the command of a podman whose store has the image. If it is empty, the container sees the host's programs
	// and libraries instead.
	Podman []string `json:"podman"`
	// Binds maps container paths to host files and directories, which are mounted read-only.
	Binds map[string]string `json:"binds"`
	// Caches is like Binds, but for writable directories that all containers of the image share.
	Caches map[string]string `json:"caches"`
	// User and Group apply unless the pod sets its own. Group defaults to the same number as User.
	User       int    `json:"user"`
	Group      *int   `json:"group"`
	WorkingDir string `json:"workingDir"`
}

// Table holds all images by name.
type Table struct {
	images map[string]Image
	path   string
}

// Load reads the table from a file and adds the built-in images. An entry in the file overrides a built-in image of the
// same name. If path is empty, the table has only the built-in images.
func Load(path string, builtIn map[string]Image) (*Table, error) {
	table := &Table{images: map[string]Image{}, path: path}
	for name, image := range builtIn {
		table.images[name] = image
	}
	if path == "" {
		return table, nil
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the image table: %w", err)
	}
	images, err := parse(content)
	if err != nil {
		return nil, fmt.Errorf("image table %s: %w", path, err)
	}
	for name, image := range images {
		table.images[name] = image
	}
	return table, nil
}

func parse(content []byte) (map[string]Image, error) {
	decoder := json.NewDecoder(strings.NewReader(string(content)))
	// Otherwise a misspelled field would only show up later, as a misbehaving pod.
	decoder.DisallowUnknownFields()
	images := map[string]Image{}
	if err := decoder.Decode(&images); err != nil {
		return nil, err
	}
	var errs []error
	for _, name := range sortedKeys(images) {
		if err := check(images[name]); err != nil {
			errs = append(errs, fmt.Errorf("image %q: %w", name, err))
		}
	}
	return images, errors.Join(errs...)
}

func check(image Image) error {
	if len(image.Entrypoint) == 0 && len(image.Args) == 0 {
		return errors.New("no entrypoint")
	}
	return errors.Join(checkBinds(image.Binds), checkBinds(image.Caches))
}

func checkBinds(binds map[string]string) error {
	for target, source := range binds {
		if !filepath.IsAbs(target) || !filepath.IsAbs(source) {
			return fmt.Errorf("bind %q: %q: both paths must be absolute", target, source)
		}
		if _, err := os.Stat(source); err != nil {
			return fmt.Errorf("bind %q: %w", target, err)
		}
	}
	return nil
}

// Find looks up the name as written, then without its digest, then without its tag.
func (t *Table) Find(name string) (Image, error) {
	if image, ok := t.images[name]; ok {
		return image, nil
	}
	bare, _, _ := strings.Cut(name, "@")
	if image, ok := t.images[bare]; ok {
		return image, nil
	}
	if colon := strings.LastIndexByte(bare, ':'); colon > strings.LastIndexByte(bare, '/') {
		bare = bare[:colon]
	}
	if image, ok := t.images[bare]; ok {
		return image, nil
	}
	where := t.path
	if where == "" {
		where = "none given; pass one with --images"
	}
	return Image{}, fmt.Errorf("image %q is not in the image table (%s); known images: %s", name, where,
		strings.Join(sortedKeys(t.images), ", "))
}

// Command returns the container's command line. As in Kubernetes, command replaces both the image's entrypoint and its
// arguments, while args replaces only the arguments.
func (i Image) Command(command, args []string) []string {
	switch {
	case len(command) > 0:
		return append(append([]string{}, command...), args...)
	case len(args) > 0:
		return append(append([]string{}, i.Entrypoint...), args...)
	default:
		return append(append([]string{}, i.Entrypoint...), i.Args...)
	}
}

func sortedKeys(images map[string]Image) []string {
	names := make([]string, 0, len(images))
	for name := range images {
		names = append(names, name)
	}
	sort.Strings(names)
	return names
}
