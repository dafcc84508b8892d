package command

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// Kubectl replaces this process with the kubectl beside this binary, whose version matches the cluster's.
func Kubectl(args []string) int {
	program, err := os.Executable()
	if err == nil {
		err = syscall.Exec(filepath.Join(filepath.Dir(program), "kubectl"), append([]string{"kubectl"}, args...), os.Environ())
	}
	fmt.Fprintf(os.Stderr, "cannot start kubectl: run xtask/install/cluster.sh (%v)\n", err)
	return 2
}
