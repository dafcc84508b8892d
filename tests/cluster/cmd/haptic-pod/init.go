package main

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
)

// runInit is the init process of a PID namespace. It starts the program, if any, and passes it the given number of
// descriptors after the standard streams. It forwards signals, reaps orphans and exits when the program does.
func runInit(descriptors string, program []string) int {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGCHLD)
	child := -1
	if len(program) > 0 {
		count, err := strconv.Atoi(descriptors)
		if err != nil {
			fmt.Fprintf(os.Stderr, "invalid descriptor count %q: %v\n", descriptors, err)
			return 2
		}
		files := make([]uintptr, 3+count)
		for i := range files {
			files[i] = uintptr(i)
		}
		child, err = syscall.ForkExec(program[0], program, &syscall.ProcAttr{Env: os.Environ(), Files: files})
		if err != nil {
			fmt.Fprintf(os.Stderr, "start %s: %v\n", program[0], err)
			return 2
		}
	}
	for received := range signals {
		switch {
		case received == syscall.SIGCHLD:
			if code, exited := reap(child); exited {
				return code
			}
		case child > 0:
			_ = syscall.Kill(child, received.(syscall.Signal))
		default:
			return 0
		}
	}
	return 0
}

// reap reaps all exited processes and reports whether child was among them.
func reap(child int) (code int, exited bool) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if err == syscall.EINTR {
			continue
		}
		if err != nil || pid <= 0 {
			return code, exited
		}
		if pid == child {
			code, exited = status.ExitStatus(), true
			if status.Signaled() {
				code = 128 + int(status.Signal())
			}
		}
	}
}
