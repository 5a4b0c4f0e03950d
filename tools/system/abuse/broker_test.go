package abuse

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

const (
	memoryLimit = 256 << 20
	// rssMax is the limit with the program itself and what the collector has not given back yet.
	rssMax = memoryLimit + 96<<20

	keepalive         = time.Second
	idleTimeout       = 3 * time.Second
	slowReaderTimeout = time.Second

	responseWait = 30 * time.Second
	// slack is what a deadline of the broker may be late by on a machine with other work.
	slack = 15 * time.Second

	logLinesMax = 5000
)

// handshakeTimeout is longer in the long form, so that all the idle connections are open together.
var handshakeTimeout = time.Duration(pick(1, 30)) * time.Second

// long asks for the long form of every case.
var long = os.Getenv("ABUSE") == "long"

// pick is n, or more in the long form.
func pick(short, more int) int {
	if long {
		return more
	}
	return short
}

// broker is a process under abuse, with the topic that the abuse is about.
type broker struct {
	*processtest.Node
	client *pulsemq.Client
	topic  pulsemq.TopicID // "scapegoat"
	mirror pulsemq.TopicID // "mirror", the only topic that accepts MIRROR

	rssMost atomic.Int64
}

// startBroker starts one, with short deadlines and little memory.
func startBroker(t *testing.T) *broker {
	raiseDescriptors(uint64(pick(0, 24_000))) // the broker takes over what is allowed here
	b := &broker{Node: processtest.NewNode(t, "kafka.port=0", "broker.shards=auto", "broker.reactors=auto",
		fmt.Sprintf("memory.limit=%dMiB", memoryLimit>>20),
		"storage.journal-size=64MiB", "storage.journal-file-size=8MiB",
		"network.handshake-timeout="+handshakeTimeout.String(), "network.keepalive="+keepalive.String(),
		"network.idle-timeout="+idleTimeout.String(), "network.slow-reader-timeout="+slowReaderTimeout.String(),
		fmt.Sprint("network.max-connections=", pick(3000, 25_000)), "network.advertised-host=127.0.0.1", "kafka.host=127.0.0.1",
		"security.login=none")}
	b.Data = filepath.Join(t.TempDir(), "in", "data")
	// The vanished client connects from another network namespace.
	b.Arguments = append(b.Arguments, "--listen", strings.Replace(b.Clients, "127.0.0.1", "0.0.0.0", 1))
	b.Start()
	b.Address, b.client = b.Clients, b.Connect()
	b.topic = b.create(t, "scapegoat", nil)
	b.mirror = b.create(t, "mirror", map[string]string{"mirror": "true"})
	return b
}

// create makes a topic of one partition.
func (b *broker) create(t *testing.T, name string, configs map[string]string) pulsemq.TopicID {
	t.Helper()
	created, err := b.client.Admin().CreateTopic(context.Background(),
		pulsemq.TopicSpec{Name: name, Partitions: 1, Config: configs})
	if err != nil {
		t.Fatal(err)
	}
	return created.ID
}

// end is the offset that the next record of a topic gets.
func (b *broker) end(t *testing.T, topic string) int64 {
	t.Helper()
	list, err := b.client.Admin().ListOffsets(context.Background(), topic, pulsemq.OffsetLatest(),
		0)
	if err != nil || len(list) != 1 {
		t.Fatal(list, err)
	}
	return list[0].Offset
}

// rss is the resident memory of the process; 0 where the system does not tell.
func (b *broker) rss() int64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", b.PID()))
	if err != nil {
		return 0
	}
	match := regexp.MustCompile(`VmRSS:\s+(\d+) kB`).FindSubmatch(status)
	if match == nil {
		return 0
	}
	n, _ := strconv.ParseInt(string(match[1]), 10, 64)
	return n << 10
}

// watch notes the most memory that is seen until the context ends.
func (b *broker) watch(ctx context.Context) {
	for ctx.Err() == nil {
		if n := b.rss(); n > b.rssMost.Load() {
			b.rssMost.Store(n)
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// descriptors is how many the process has open.
func (b *broker) descriptors() int {
	all, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", b.PID()))
	return len(all)
}

// calm waits until the process has no more descriptors than before, and some for
// segments and connections that come and go.
func (b *broker) calm(t *testing.T, before int) {
	t.Helper()
	processtest.Must(t, process.Poll(t.Context(), responseWait, func() error {
		return process.Want(b.descriptors() <= before+20, "%d descriptors are open, %d were before", b.descriptors(), before)
	}))
}

// check looks whether the process came through a case.
func (b *broker) check(t *testing.T) {
	t.Helper()
	processtest.Must(t, b.Alive())
	if n := b.rssMost.Load(); n > rssMax {
		t.Errorf("%d MiB were resident, the limit is %d MiB", n>>20, memoryLimit>>20)
	}
	if n, err := b.Metric("pulsemq_internal_errors_total"); n != 0 || err != nil {
		t.Errorf("the broker has had %v internal errors (%v)", n, err)
	}
	lines := strings.Split(strings.TrimSpace(b.Logged()), "\n")
	for _, line := range lines {
		if !json.Valid([]byte(line)) {
			t.Errorf("log line %.200q", line)
		}
	}
	if len(lines) > logLinesMax {
		t.Errorf("the log has %d lines", len(lines))
	}
}

// topics are the names of all topics.
func (b *broker) topics(t *testing.T) (names []string) {
	t.Helper()
	all, err := b.client.Admin().ListTopics(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range all {
		names = append(names, topic.Name)
	}
	slices.Sort(names)
	return names
}
