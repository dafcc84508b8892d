package image

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

const manifestType = "application/vnd.oci.image.manifest.v1+json"

var resourcePath = regexp.MustCompile(`^/v2/(.+)/(manifests|blobs)/(sha256:[0-9a-f]{64}|[\w.-]+)$`)

// descriptor refers to a blob, as in the OCI image specification.
type descriptor struct {
	MediaType   string            `json:"mediaType"`
	Digest      string            `json:"digest"`
	Size        int               `json:"size"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

// registry serves a table as a mirror of all registries.
type registry struct {
	table *Table
	// generated has the blobs of the images that consist of host files, by digest.
	generated sync.Map
}

// Serve serves pulls of the table's images until the listener is closed.
func (t *Table) Serve(listener net.Listener) error {
	server := &http.Server{Handler: &registry{table: t}, ReadHeaderTimeout: time.Minute}
	return server.Serve(listener)
}

func (r *registry) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	parts := resourcePath.FindStringSubmatch(request.URL.Path)
	if parts == nil {
		http.NotFound(w, request)
		return
	}

	digest := parts[3]
	if !strings.HasPrefix(digest, "sha256:") {
		// A client names the original registry in the parameter `ns`.
		name := request.URL.Query().Get("ns") + "/" + parts[1] + ":" + parts[3]
		manifest, err := r.resolve(strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/"), "library/"))
		if err != nil {
			fmt.Fprintln(os.Stderr, "registry:", err)
			http.Error(w, err.Error(), http.StatusNotFound)
			return
		}
		digest = manifest.Digest
	}

	content, err := r.read(digest)
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	if parts[2] == "manifests" {
		manifest := descriptor{MediaType: manifestType}
		_ = json.Unmarshal(content, &manifest)
		w.Header().Set("Content-Type", manifest.MediaType)
	}
	w.Header().Set("Docker-Content-Digest", digest)
	http.ServeContent(w, request, "", time.Time{}, bytes.NewReader(content))
}

func (r *registry) resolve(name string) (descriptor, error) {
	image, err := r.table.Find(name)
	if err != nil {
		return descriptor{}, err
	}
	if image.Layout != "" {
		return findInLayout(image)
	}
	return r.generate(image)
}

func (r *registry) read(digest string) ([]byte, error) {
	if content, ok := r.generated.Load(digest); ok {
		return content.([]byte), nil
	}
	for _, image := range r.table.images {
		if image.Layout == "" {
			continue
		}
		content, err := os.ReadFile(filepath.Join(image.Layout, "blobs", strings.Replace(digest, ":", "/", 1)))
		if !errors.Is(err, os.ErrNotExist) {
			return content, err
		}
	}
	return nil, fmt.Errorf("no image has the blob %s", digest)
}

func (r *registry) store(mediaType string, content []byte) descriptor {
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256(content))
	r.generated.Store(digest, content)
	return descriptor{MediaType: mediaType, Digest: digest, Size: len(content)}
}

func findInLayout(image Image) (descriptor, error) {
	var index struct{ Manifests []descriptor }
	content, err := os.ReadFile(filepath.Join(image.Layout, "index.json"))
	if err == nil {
		err = json.Unmarshal(content, &index)
	}
	if err != nil {
		return descriptor{}, fmt.Errorf("read the OCI layout: %w", err)
	}

	for _, manifest := range index.Manifests {
		if manifest.Annotations["org.opencontainers.image.ref.name"] == image.Reference {
			return manifest, nil
		}
	}
	return descriptor{}, fmt.Errorf("the OCI layout %s has no image %q", image.Layout, image.Reference)
}
