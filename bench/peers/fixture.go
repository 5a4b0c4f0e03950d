package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// readyWait limits a broker's startup.
const readyWait = time.Minute

// kafkaStarted is in the log of a Kafka node that is ready.
const kafkaStarted = "Kafka Server started"

// The names of the brokers that speak Kafka's protocol.
const (
	namePulseMQ    = "PulseMQ"
	nameKafka      = "Kafka"
	nameKafkaFsync = "Kafka with fsync"
)

// quietJava keeps the logs of Kafka's Java clients out of their results.
const quietJava = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"

// fixture is a temporary directory and the processes that use it.
type fixture struct {
	*driver
	dir   string
	stops []func() error
}

// nested calls do with a new fixture, and then stops its processes and removes its files.
func (f *fixture) nested(do func(*fixture) error) error {
	dir, err := os.MkdirTemp(f.dir, "pulsemq-peers-")
	if err != nil {
		return err
	}
	inner := &fixture{driver: f.driver, dir: dir}
	err = do(inner)
	for _, stop := range slices.Backward(inner.stops) {
		err = errors.Join(err, stop())
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// nestedRun is like nested for one run, which starts over if its steal time is too high.
func (f *fixture) nestedRun(run func(*fixture) error) error {
	return f.filterSteal(func() error { return f.nested(run) })
}

// path returns a file name that no earlier process of the fixture uses.
func (f *fixture) path(kind string) string {
	return filepath.Join(f.dir, fmt.Sprint(kind, "-", len(f.stops)))
}

// launch starts a server without waiting for it. The fixture fails if the server exits by itself.
func (f *fixture) launch(program string, arguments ...string) (*process.Process, error) {
	p, err := process.Launch(program, f.path("log"), arguments...)
	if err == nil {
		f.stops = append(f.stops, p.Kill)
	}
	return p, err
}

// start starts a server that logs its address as PulseMQ does, and waits until it is ready.
func (f *fixture) start(program string, arguments ...string) (*process.Process, error) {
	p, err := f.launch(program, arguments...)
	if err != nil {
		return nil, err
	}
	return p, p.Ready(readyWait)
}

// startPulseMQ starts one broker with a Kafka port and additional KEY=VALUE settings.
func (f *fixture) startPulseMQ(ctx context.Context, settings ...string) (*process.Process, error) {
	data := f.path("pulsemq")
	defer awaitJournals(ctx, data)
	return f.start(filepath.Join(f.programs, "pulsemq"), slices.Concat([]string{"--data-dir", data,
		"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--set", "kafka.port=0"},
		setArguments(settings...), f.settings)...)
}

// diskDriverOf returns the driver that a broker's ready line names.
func diskDriverOf(broker *process.Process) string {
	for text := range strings.Lines(broker.Logged()) {
		var line struct{ Msg, Disk string }
		if json.Unmarshal([]byte(text), &line) == nil && line.Msg == "ready" {
			return line.Disk
		}
	}
	return ""
}

func setArguments(settings ...string) (arguments []string) {
	for _, setting := range settings {
		arguments = append(arguments, "--set", setting)
	}
	return arguments
}

// awaitJournals waits until a data directory stops growing. A new broker serves requests while it
// is still zeroing its journal, and those writes would delay every fsync of a short run.
func awaitJournals(ctx context.Context, dir string) {
	const pauseMax = 300 * time.Millisecond // between two of its writes
	for before := int64(0); ctx.Err() == nil; time.Sleep(pauseMax) {
		var size int64
		_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil { // files may be renamed during the walk
				size += info.Size()
			}
			return nil
		})
		if size < before+1<<20 {
			return
		}
		before = size
	}
}

// startKafka starts one Apache Kafka node with additional KEY=VALUE settings, and its data in dir.
func (f *fixture) startKafka(ctx context.Context, dir string, settings ...string) (*process.Process, error) {
	if err := f.needKafka(); err != nil {
		return nil, err
	}
	addresses, err := freeAddresses(2)
	if err != nil {
		return nil, err
	}
	p, err := f.launch("tools/system/kafka/run-kafka",
		append([]string{f.clients, dir, portOf(addresses[0]), portOf(addresses[1])}, settings...)...)
	if err != nil {
		return nil, err
	}
	p.Kafka = addresses[0]
	return p, awaitLog(ctx, p, kafkaStarted)
}

// awaitLog waits until a starting server logs a text.
func awaitLog(ctx context.Context, p *process.Process, text string) error {
	return awaitLogWithin(ctx, p, text, readyWait)
}

func awaitLogWithin(ctx context.Context, p *process.Process, text string, limit time.Duration) error {
	for began := time.Now(); !strings.Contains(p.Logged(), text); time.Sleep(100 * time.Millisecond) {
		if err := cmp.Or(ctx.Err(), p.Alive()); err != nil || time.Since(began) > limit {
			return fmt.Errorf("wait for %q: %w\n%s", text, cmp.Or(err, context.DeadlineExceeded), p.Said())
		}
	}
	return nil
}

// needKafka fails unless Kafka is installed and the repository's programs can be found.
func (d *driver) needKafka() error {
	if _, err := os.Stat(filepath.Join(d.clients, "kafka")); err != nil || d.clients == "" {
		return fmt.Errorf("-clients %q: must be a directory created by `tools/system/kafka/install DIR java`", d.clients)
	}
	if _, err := os.Stat("tools/system/kafka/run-kafka"); err != nil {
		return fmt.Errorf("run this from the root of the repository: %w", err)
	}
	return nil
}

// kafkaVersion returns the version of the Kafka client in a directory, or "" if there is none.
func kafkaVersion(jars string) string {
	found, _ := filepath.Glob(filepath.Join(jars, "kafka-clients-*.jar"))
	if len(found) == 0 {
		return ""
	}
	return strings.TrimSuffix(strings.TrimPrefix(filepath.Base(found[0]), "kafka-clients-"), ".jar")
}

func portOf(address string) string { return strings.TrimPrefix(address, "127.0.0.1:") }

func freeAddresses(count int) (addresses []string, err error) {
	addresses = make([]string, count)
	for i := 0; i < count && err == nil; i++ {
		addresses[i], err = process.FreeAddress()
	}
	return addresses, err
}

// cpuDuring returns a broker's CPU time during a call.
func cpuDuring(broker *process.Process, do func() error) (time.Duration, error) {
	syscall.Sync() // otherwise Kafka's page cache would be written during another turn
	before, beforeErr := host.UsageOf(broker.PID())
	err := do()
	after, afterErr := host.UsageOf(broker.PID())
	return after.CPU - before.CPU, errors.Join(err, beforeErr, afterErr)
}

// A javaProgram sends a line to a running program, and decodes its response from JSON.
type javaProgram func(ctx context.Context, line string, response any) error

// startJava starts a JVM that keeps its compiled code between requests.
func (f *fixture) startJava(arguments ...string) (javaProgram, error) {
	java := exec.Command("java", append([]string{quietJava}, arguments...)...)
	var log bytes.Buffer
	java.Stderr = &log
	requests, requestsErr := java.StdinPipe()
	output, outputErr := java.StdoutPipe()
	if err := cmp.Or(requestsErr, outputErr, java.Start()); err != nil {
		return nil, err
	}
	stop := sync.OnceFunc(func() { _, _ = java.Process.Kill(), java.Wait() })
	f.stops = append(f.stops, func() error { stop(); return nil })
	responses := json.NewDecoder(output)
	return func(ctx context.Context, line string, response any) error {
		defer context.AfterFunc(ctx, stop)()
		_, err := fmt.Fprintln(requests, line)
		if err = errors.Join(err, responses.Decode(response)); err != nil {
			stop()
			return fmt.Errorf("the Java client, at %q: %w: %s", line, err, &log)
		}
		return nil
	}, nil
}

// sleep waits for a duration, unless ctx ends first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return context.Cause(ctx)
}
