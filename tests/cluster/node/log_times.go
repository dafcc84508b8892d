package node

import (
	"bufio"
	"bytes"
	"context"
	"os"
	"sort"
	"sync"
	"time"
)

// timestampFormat is the kubelet's format: RFC 3339 with a fixed number of digits.
const timestampFormat = "2006-01-02T15:04:05.000000000Z07:00"

// logTimes records when the lines of a log were written. A container writes directly to its log file, so the times come
// from samples of the file's size and modification time. A line's time is late by at most followInterval.
type logTimes struct {
	mutex   sync.Mutex
	samples []logSample
}

// logSample states that the lines up to the offset end were complete at a time.
type logSample struct {
	end  int64
	time time.Time
}

// record samples the log until the context is done, and then closes it.
func (t *logTimes) record(ctx context.Context, file *os.File) {
	defer file.Close()
	for sleep(ctx, followInterval) {
		t.observe(file)
	}
	t.observe(file)
}

// observe adds a sample if the log has new complete lines.
func (t *logTimes) observe(file *os.File) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	info, err := file.Stat()
	if err != nil {
		return
	}
	var known int64
	if len(t.samples) > 0 {
		known = t.samples[len(t.samples)-1].end
	}
	const block = 4096
	for end := info.Size(); end > known; end -= block {
		start := max(end-block, known)
		part := make([]byte, end-start)
		if _, err := file.ReadAt(part, start); err != nil {
			return
		}
		if at := bytes.LastIndexByte(part, '\n'); at >= 0 {
			t.samples = append(t.samples, logSample{start + int64(at) + 1, info.ModTime()})
			return
		}
	}
}

// offsetAt returns the offset of the first line that was not written before the given time.
func (t *logTimes) offsetAt(since time.Time) int64 {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	older := sort.Search(len(t.samples), func(i int) bool { return !t.samples[i].time.Before(since) })
	if older == 0 {
		return 0
	}
	return t.samples[older-1].end
}

// timeAt returns the time of the line at an offset, if a sample covers it.
func (t *logTimes) timeAt(offset int64) (time.Time, bool) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	index := sort.Search(len(t.samples), func(i int) bool { return t.samples[i].end > offset })
	if index == len(t.samples) {
		return time.Time{}, false
	}
	return t.samples[index].time, true
}

// stamper prefixes each line of a log with its time.
type stamper struct {
	lines *bufio.Reader
	file  *os.File
	times *logTimes
	// offset is the position of the next line in the file.
	offset  int64
	pending bytes.Buffer
}

func (s *stamper) Read(p []byte) (int, error) {
	if s.pending.Len() == 0 {
		line, err := s.lines.ReadBytes('\n')
		if len(line) == 0 {
			return 0, err
		}
		written, sampled := s.times.timeAt(s.offset)
		if !sampled {
			// The line is new, or is the last one and has no newline.
			info, err := s.file.Stat()
			if err != nil {
				return 0, err
			}
			written = info.ModTime()
		}
		s.pending.WriteString(written.UTC().Format(timestampFormat) + " ")
		s.pending.Write(line)
		s.offset += int64(len(line))
	}
	return s.pending.Read(p)
}
