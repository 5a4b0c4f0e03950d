package kafka

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// In these tests a framework processes a topic while first its process and then brokers are killed.
// pipeline_test.go has the harness. Version 3.9 of the Java client uses the older transaction
// protocol, and version 4 uses KIP-890.

var (
	streamsProfiles = map[string]string{"4.4": "kafka", "3.9": "streams-3.9"}
	flinkNamings    = []string{"INCREMENTING", "POOLING"}
)

// Each Streams process starts with an empty state directory, so it restores its counts from the changelog.
func TestExactlyOnceStreams(t *testing.T) {
	t.Parallel()
	for version, profile := range streamsProfiles {
		t.Run(version, func(t *testing.T) {
			p := newPipeline(t)
			p.run(func() *program {
				return launch(t, p.java(profile, "ExactlyOnceStreams", p.addresses, t.TempDir(), "only")...)
			})
			checkCounts(t, p.finish())
		})
	}
}

// checkCounts checks that the Streams application has counted each input once.
func checkCounts(t *testing.T, output []*kgo.Record) {
	counts := make(map[string]int)
	for _, r := range output {
		digit := string(r.Key)
		counts[digit]++
		if !strings.HasSuffix(string(r.Value), fmt.Sprint(digit, " ", counts[digit])) {
			t.Fatalf("result %d for digit %s is %q, want that count", counts[digit], digit, r.Value)
		}
	}
}

func TestExactlyOnceSpring(t *testing.T) {
	t.Parallel()
	for version, profile := range map[string]string{"4.2": "spring", "3.3": "spring-3.3"} {
		t.Run(version, func(t *testing.T) {
			p := newPipeline(t)
			p.run(func() *program { return launch(t, p.java(profile, "ExactlyOnceSpring", p.addresses)...) })
			p.finish()
		})
	}
}

func TestExactlyOnceConnect(t *testing.T) {
	p := newPipeline(t)
	rest, file := configureConnect(t, p.addresses, 3, "group.id=pipeline", "exactly.once.source.support=enabled",
		// By default a new worker waits 5 minutes for the old one, and 1 minute for its transaction.
		"scheduled.rebalance.max.delay.ms=0", "producer.transaction.timeout.ms=20000")
	var first sync.Once
	p.run(func() *program {
		worker := launch(t, p.java("kafka", connectWorker, file)...)
		first.Do(func() {
			createConnector(t, rest, `{"name": "copy", "config": {"connector.class": "ExactlyOnceSource",
				"exactly.once.support": "required", "addresses": "`+p.addresses+`"}}`)
		})
		return worker
	})
	p.finish()
}

func TestExactlyOnceFlink(t *testing.T) {
	t.Parallel()
	for _, naming := range flinkNamings {
		t.Run(naming, func(t *testing.T) {
			job := &flinkJob{pipeline: newPipeline(t), naming: naming, parallelism: 1, checkpoints: t.TempDir()}
			job.run(job.restore)
			job.commitFromNewProcess()
			job.finish()
		})
	}
}

type flinkJob struct {
	*pipeline
	naming      string // the sink's transaction naming strategy
	parallelism int
	checkpoints string // a directory
}

// restore starts a Flink process. Every process but the first must restore the latest checkpoint.
func (f *flinkJob) restore() *program {
	command := f.java("flink", "ExactlyOnceFlink", f.addresses, f.naming, f.checkpoints, fmt.Sprint(f.parallelism))
	if f.app == nil {
		return launch(f.t, command...)
	}
	id, path := f.latestCheckpoint()
	app := launch(f.t, append(command, path)...)
	processtest.Eventually(f.t, func() bool {
		return slices.Contains(app.printed(), fmt.Sprint("restored=", id))
	})
	return app
}

func (f *flinkJob) latestCheckpoint() (id int, path string) {
	files, err := filepath.Glob(f.checkpoints + "/*/chk-*/_metadata")
	must(f.t, err)
	for _, file := range files {
		n, err := strconv.Atoi(strings.TrimPrefix(filepath.Base(filepath.Dir(file)), "chk-"))
		if must(f.t, err); n > id {
			id, path = n, filepath.Dir(file)
		}
	}
	return id, path
}

// commitFromNewProcess kills Flink and the whole cluster between a checkpoint and the commit of its
// transaction. The coordinator's node stays down. A new Flink process must commit that transaction,
// because it does not read the transaction's input again.
func (f *flinkJob) commitFromNewProcess() {
	hold := filepath.Join(f.checkpoints, "hold")
	must(f.t, os.WriteFile(hold, nil, 0o600))
	processtest.Eventually(f.t, func() bool {
		f.output.poll() // keeps the input flowing
		id, _ := f.latestCheckpoint()
		return slices.Contains(f.app.printed(), fmt.Sprint("held=", id))
	})
	f.kill()
	must(f.t, os.Remove(hold))
	var pending openTransaction
	processtest.Eventually(f.t, func() (found bool) {
		pending, found = f.findOpenTransaction()
		return found
	})
	for _, b := range f.nodes {
		b.Crash()
	}
	var restarts sync.WaitGroup
	for _, b := range f.nodes {
		if b != pending.coordinator {
			restarts.Go(b.restart) // neither serves without the other
		}
	}
	restarts.Wait()
	f.app = f.restore()
	f.awaitProgress("after killing Flink and the cluster")
	if !f.isCommitted(pending.first) {
		f.t.Fatalf("the checkpoint's transaction at %+v was aborted, want it committed", pending.first)
	}
}
