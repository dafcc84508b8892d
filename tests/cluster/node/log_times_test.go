package node

import (
	"bufio"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/virtual-kubelet/virtual-kubelet/node/api"
)

func TestLogLinesAreSelectedAndStampedByTime(t *testing.T) {
	file, err := os.OpenFile(filepath.Join(t.TempDir(), "log"), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	second := func(n int) time.Time { return time.Date(2020, 1, 1, 0, 0, n, 0, time.UTC) }
	times := &logTimes{}
	for n, text := range []string{"a\nb\n", "c\nsp", "lit\nend"} {
		if _, err := file.WriteString(text); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(file.Name(), second(n), second(n)); err != nil {
			t.Fatal(err)
		}
		times.observe(file)
	}
	const one, two = "2020-01-01T00:00:01.000000000Z ", "2020-01-01T00:00:02.000000000Z "
	for _, test := range []struct {
		opts api.ContainerLogOpts
		want string
	}{
		{api.ContainerLogOpts{SinceTime: second(1)}, one + "c\n" + two + "split\n" + two + "end"},
		{api.ContainerLogOpts{SinceTime: second(2), Tail: 4}, two + "split\n" + two + "end"},
		{api.ContainerLogOpts{SinceTime: second(0), Tail: 1}, two + "end"},
	} {
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			t.Fatal(err)
		}
		start, err := seekToStart(file, times, test.opts)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(&stamper{lines: bufio.NewReader(file), file: file, times: times, offset: start})
		if err != nil || string(got) != test.want {
			t.Errorf("%+v: got %q (%v), want %q", test.opts, got, err, test.want)
		}
	}
}
