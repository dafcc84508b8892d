package node

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/virtual-kubelet/virtual-kubelet/errdefs"
	"github.com/virtual-kubelet/virtual-kubelet/node/api"
)

// followInterval is the polling interval for a followed log.
const followInterval = 100 * time.Millisecond

func (a *Agent) containerLogs(ctx context.Context, namespace, pod, name string, opts api.ContainerLogOpts) (io.ReadCloser, error) {
	ctr, err := a.findContainer(namespace, pod, name)
	if err != nil {
		return nil, err
	}
	ctr.worker.mutex.Lock()
	runs, times, previousTimes := ctr.runs, ctr.times, ctr.previousTimes
	ctr.worker.mutex.Unlock()
	path := ctr.logPath(-1)
	if opts.Previous {
		if runs < 2 {
			return nil, errdefs.NotFoundf("previous terminated container %q in pod %q not found", name, pod)
		}
		path, times = ctr.logPath(runs-2), previousTimes
	}
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) || times == nil {
		_ = file.Close()
		return nil, errdefs.NotFoundf("container %q in pod %q is waiting to start", name, pod)
	}
	if err != nil {
		return nil, err
	}
	start, err := seekToStart(file, times, opts)
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	var reader io.Reader = file
	if opts.Follow && !opts.Previous {
		reader = &follower{ctx: ctx, file: file, exited: func() bool {
			ctr.worker.mutex.Lock()
			defer ctr.worker.mutex.Unlock()
			return ctr.process == nil || ctr.runs != runs
		}}
	}
	if opts.Timestamps {
		reader = &stamper{lines: bufio.NewReader(reader), file: file, times: times, offset: start}
	}
	if opts.LimitBytes > 0 {
		reader = io.LimitReader(reader, int64(opts.LimitBytes))
	}
	return struct {
		io.Reader
		io.Closer
	}{reader, file}, nil
}

// seekToStart seeks to the first line that the options select, and returns its offset.
func seekToStart(file *os.File, times *logTimes, opts api.ContainerLogOpts) (int64, error) {
	if opts.Tail > 0 {
		if err := seekToTail(file, opts.Tail); err != nil {
			return 0, err
		}
	}
	tail, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0, err
	}
	since := opts.SinceTime
	if opts.SinceSeconds > 0 {
		since = time.Now().Add(-time.Duration(opts.SinceSeconds) * time.Second)
	}
	times.observe(file)
	return file.Seek(max(tail, times.offsetAt(since)), io.SeekStart)
}

// follower tails a file until its writer has exited.
type follower struct {
	ctx    context.Context
	file   *os.File
	exited func() bool
}

func (f *follower) Read(p []byte) (int, error) {
	for {
		// Check before reading, so that the final output is not lost.
		exited := f.exited()
		n, err := f.file.Read(p)
		if n > 0 || err != nil && !errors.Is(err, io.EOF) {
			return n, err
		}
		if exited || !sleep(f.ctx, followInterval) {
			return 0, io.EOF
		}
	}
}

// seekToTail seeks to the start of the given number of trailing lines.
func seekToTail(file *os.File, lines int) error {
	const block = 64 << 10
	end, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return fmt.Errorf("find the tail of a log: %w", err)
	}
	buffer := make([]byte, block)
	// Ignore the trailing newline of the last line.
	for position, stop := end, end-1; position > 0; {
		start := max(position-block, 0)
		part := buffer[:position-start]
		if _, err := file.ReadAt(part, start); err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("find the tail of a log: %w", err)
		}
		for {
			at := bytes.LastIndexByte(part, '\n')
			if at < 0 {
				break
			}
			part = part[:at]
			if start+int64(at) == stop {
				continue
			}
			if lines--; lines == 0 {
				_, err := file.Seek(start+int64(at)+1, io.SeekStart)
				return err
			}
		}
		position = start
	}
	_, err = file.Seek(0, io.SeekStart)
	return err
}
