// Package image is the registry from which the nodes pull every image. A table maps each name to an image in an OCI
// layout, or to host files and a command.
package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Image is one entry of the table.
type Image struct {
	// Layout is the directory of an OCI layout, and Reference is the name of the image in it. They exclude the other fields.
	Layout    string `json:"layout"`
	Reference string `json:"reference"`

	Entrypoint []string `json:"entrypoint"`
	Args       []string `json:"args"`
	// Env holds the image's environment variables, which the pod can override.
	Env map[string]string `json:"env"`
	// Binds maps container paths to host files and directories, which are mounted read-only. The container also sees
	// the host's programs and libraries.
	Binds map[string]string `json:"binds"`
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
	if image.Layout != "" {
		_, err := findInLayout(image)
		return err
	}
	if len(image.Entrypoint) == 0 && len(image.Args) == 0 {
		return errors.New("no entrypoint")
	}
	return checkBinds(image.Binds)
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

func sortedKeys[V any](entries map[string]V) []string { return slices.Sorted(maps.Keys(entries)) }
