package main

import (
	"net/http"
	"net/http/cgi"
	"os/exec"
	"time"
)

// serveGit serves the repositories below a directory with Git's smart HTTP protocol.
func serveGit(address, dir string) error {
	git, err := exec.LookPath("git")
	if err != nil {
		return err
	}
	backend := &cgi.Handler{Path: git, Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1"}}
	server := &http.Server{Addr: address, Handler: backend, ReadHeaderTimeout: time.Minute}
	return server.ListenAndServe()
}
