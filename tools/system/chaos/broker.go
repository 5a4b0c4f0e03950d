package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	// brokerReadyWait bounds a start. The machine may be busy with other things.
	brokerReadyWait = 2 * time.Minute

	// metricWait is how long a metric may take to reflect an event.
	metricWait = 30 * time.Second
)

// broker is the broker of a scenario through all its lives: one directory, one port.
type broker struct {
	*process.Process // of its present life

	program string
	data    string
	log     string
	listen  string   // chosen at the first launch
	limits  []string // for the launcher; none starts it directly
	sets    []string // key=value
}

// newBroker prepares a broker with small files, so that everything that happens to files happens
// soon. Settings given here come after those and win.
func newBroker(s *env, sets ...string) *broker {
	return &broker{
		program: s.program, data: filepath.Join(s.dir, "data"),
		log: filepath.Join(s.dir, "broker.log"),
		sets: append([]string{
			"storage.journal-size=16MiB", "storage.journal-file-size=4MiB",
			"storage.flush-bytes=64KiB", "storage.min-free=1MiB",
			"storage.retention-interval=200ms", "memory.limit=256MiB", "broker.pin-threads=false",
			"broker.shards=1", "broker.reactors=1", "kafka.port=off", process.ImmediateRetries,
		}, sets...),
	}
}

// launch starts the broker and returns when its operators' port is open.
func (b *broker) launch() (err error) {
	if b.listen == "" {
		if b.listen, err = process.FreeAddress(); err != nil {
			return err
		}
	}
	program, arguments := b.program, []string{"--data-dir", b.data, "--listen", b.listen, "--admin",
		"127.0.0.1:0"}
	arguments = append(arguments, process.Set(b.sets...)...)
	if len(b.limits) > 0 {
		self, err := os.Executable()
		if err != nil {
			return err
		}
		front := append([]string{launchWord}, b.limits...)
		program, arguments = self, append(append(front, "--", b.program), arguments...)
	}
	launched, err := process.Launch(program, b.log, arguments...)
	if err != nil {
		return err
	}
	b.Process = launched
	return b.Started(brokerReadyWait)
}

// start starts the broker and returns when it serves.
func (b *broker) start() error {
	if err := b.launch(); err != nil {
		return err
	}
	return b.serves()
}

// serves waits until a launched broker serves.
func (b *broker) serves() error { return b.Ready(brokerReadyWait) }

// end makes sure that nothing of it is left.
func (b *broker) end() {
	if b.Process != nil {
		b.Destroy()
	}
}

// page gets a page of the operators' port.
func (b *broker) page(path string) (status int, text string, err error) {
	r, err := process.Request(context.Background(), "http://"+b.Admin, "GET "+path, nil)
	return r.Code, r.Output, err
}

// awaitMetric waits until a metric is at least the given value.
func (b *broker) awaitMetric(ctx context.Context, name string, least int) error {
	return process.Poll(ctx, metricWait, func() error {
		value, err := b.Metric(name)
		return cmp.Or(err, process.Want(value >= float64(least), "%s is %v, want at least %d", name, value, least))
	})
}

// logged says whether the log has a line with a text, and how many.
func (b *broker) logged(text string) (int, error) {
	log, err := os.ReadFile(b.log)
	return strings.Count(string(log), text), err
}

// checkHealth fails if the broker has exited or has had an internal error.
func (b *broker) checkHealth() error {
	if err := b.Alive(); err != nil {
		return err
	}
	n, err := b.Metric("pulsemq_internal_errors_total")
	if err == nil && n > 0 {
		err = fmt.Errorf("%v errors without a code", n)
	}
	return err
}
