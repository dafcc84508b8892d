package control

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Process supervises one component. It restarts the component after an unexpected exit until Stop is called.
type Process struct {
	Name    string
	enter   []string
	command []string
	logs    string
	logLine func(string)

	mutex     sync.Mutex
	running   *exec.Cmd
	shouldRun bool
	exited    chan struct{}
}

// inside returns a command that runs in the namespaces of the component.
func (p *Process) inside(command ...string) *exec.Cmd {
	words := slices.Concat(p.enter, command)
	return exec.Command(words[0], words[1:]...)
}

// Log returns the path of the component's log file.
func (p *Process) Log() string { return filepath.Join(p.logs, p.Name+".log") }

// Start starts the component without waiting for readiness. It does nothing if the component is already running.
func (p *Process) Start() error {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.shouldRun {
		return nil
	}
	p.shouldRun = true
	if err := p.spawn(); err != nil {
		p.shouldRun = false
		return err
	}
	return nil
}

// Stop sends the signal and waits for the component to exit. It kills the component if the context expires first.
func (p *Process) Stop(ctx context.Context, signal syscall.Signal) {
	p.mutex.Lock()
	p.shouldRun = false
	running, exited := p.running, p.exited
	if running != nil {
		_ = running.Process.Signal(signal)
	}
	p.mutex.Unlock()
	if running == nil {
		return
	}
	select {
	case <-exited:
	case <-ctx.Done():
		_ = running.Process.Kill()
		<-exited
	}
}

// Replace starts a second instance and kills the first after the overlap. The two must be able to share a port. Replace
// does nothing if the component is not running.
func (p *Process) Replace(overlap time.Duration) error {
	p.mutex.Lock()
	old := p.running
	if old == nil {
		p.mutex.Unlock()
		return nil
	}
	err := p.spawn()
	p.mutex.Unlock()
	if err != nil {
		return err
	}
	time.AfterFunc(overlap, func() { _ = old.Process.Kill() })
	return nil
}

// Pid returns the PID inside the cluster, or 0 if the component is not running.
func (p *Process) Pid() int {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.running == nil {
		return 0
	}
	return p.running.Process.Pid
}

// spawn starts the process. The caller must hold the mutex.
func (p *Process) spawn() error {
	log, err := os.OpenFile(p.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("open the log of %s: %w", p.Name, err)
	}
	defer log.Close()
	cmd := p.inside(p.command...)
	cmd.Stdout, cmd.Stderr = log, log
	// Terminal signals must reach only the top-level process, which stops the others in order.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	exited := make(chan struct{})
	p.running, p.exited = cmd, exited
	go p.supervise(cmd, exited)
	return nil
}

func (p *Process) supervise(cmd *exec.Cmd, exited chan struct{}) {
	err := cmd.Wait()
	var failure *exec.ExitError
	if err != nil && !errors.As(err, &failure) {
		p.logLine(fmt.Sprintf("%s: %v", p.Name, err))
	}
	p.mutex.Lock()
	replaced := p.running != cmd
	if !replaced {
		p.running = nil
	}
	close(exited)
	unexpected := p.shouldRun && !replaced
	p.mutex.Unlock()
	if !unexpected {
		return
	}
	p.logLine(fmt.Sprintf("%s exited (%s); restarting it, see %s", p.Name, cmd.ProcessState, p.Log()))
	for {
		time.Sleep(time.Second)
		p.mutex.Lock()
		if !p.shouldRun || p.running != nil {
			p.mutex.Unlock()
			return
		}
		err := p.spawn()
		p.mutex.Unlock()
		if err == nil {
			return
		}
		p.logLine(err.Error())
	}
}
