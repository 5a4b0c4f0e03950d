package everyday

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/clients/conformance/proxy"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// hangTimeout ends a wait for something that will never happen. No passing case comes near it.
const hangTimeout = time.Minute

// The adapter's objects in a trial.
const (
	client   = "client"
	consumer = "consumer"
)

// trial is one run of an application with one shape. Like a test, it ends at its first fatal failure.
type trial struct {
	Target
	shape
	topic string // also the name of the group
	admin *pulsemq.Admin
	proxy *proxy.Proxy // nil for the reference and in the benchmark

	producer    *pulsemq.Producer
	disconnect  func() error // closes the producer's client
	spread      int          // batches go to this many partitions in turn
	sentBatches int
	ends        []int64 // each partition's next offset
	unread      ledger

	style          style
	waiting        <-chan line.Fields // the response to a loop that waits at the end of the log
	delivered      int                // messages, since catchUp
	downloadedBase int                // messages, until catchUp

	counts, failures []string
	cleanups         []func()
}

// run runs an application and its cleanups, each on a goroutine that fatal can end.
func (t *trial) run(application func(*trial)) {
	var running sync.WaitGroup
	running.Go(func() { application(t) })
	running.Wait()
	for _, cleanup := range slices.Backward(t.cleanups) {
		running.Go(cleanup)
		running.Wait()
	}
}

func (t *trial) cleanup(f func()) { t.cleanups = append(t.cleanups, f) }

func (t *trial) report(format string, arguments ...any) {
	t.counts = append(t.counts, fmt.Sprintf(format, arguments...))
}

func (t *trial) fail(format string, arguments ...any) {
	t.failures = append(t.failures, fmt.Sprintf(format, arguments...))
}

func (t *trial) fatal(format string, arguments ...any) {
	t.fail(format, arguments...)
	runtime.Goexit()
}

func (t *trial) must(action string, err error) {
	if err != nil {
		t.fatal("%s: %v", action, err)
	}
}

// start creates the topic, and connects the client through a proxy that counts its downloads.
func (t *trial) start() {
	if !t.Reference {
		var err error
		t.proxy, err = proxy.Start(func() string { return t.Broker })
		t.must("start the proxy", err)
		t.cleanup(t.proxy.Close)
	}
	t.createTopic()
	t.connect()
}

func (t *trial) createTopic() {
	c := t.dial()
	t.cleanup(func() { c.Close() })
	t.admin, t.spread, t.ends = c.Admin(), t.partitions, make([]int64, t.partitions)
	_, err := t.admin.CreateTopic(context.Background(), pulsemq.TopicSpec{Name: t.topic,
		Partitions: uint32(t.partitions), Config: map[string]string{"durability": "none"}})
	t.must("create the topic", err)
	t.cleanup(func() {
		t.closeProducer()
		_, err := t.admin.DeleteTopic(context.Background(), t.topic)
		t.must("delete the topic", err)
	})
}

// dial connects a client for the runner's own use.
func (t *trial) dial() *pulsemq.Client {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	c, err := pulsemq.Connect(ctx, t.Broker)
	t.must("connect", err)
	return c
}

func (t *trial) connect() {
	address := "mq://" + t.Broker
	if t.Reference {
		address = t.Kafka
	} else if t.proxy != nil {
		address = "mq://" + t.proxy.Address()
	}
	t.call(client, "connect", line.Fields{"brokers": address, "timeout": "50000"})
	t.cleanup(func() { t.close(client) })
}

func (t *trial) close(object string) {
	timeout := "50000"
	if len(t.failures) > 0 {
		timeout = "1000" // a message may still be in progress, and some SDKs wait for it
	}
	t.call(object, "close", line.Fields{"timeout": timeout})
}

func (t *trial) objectName(object string) string { return object + "_" + t.topic }

// begin sends a request to the adapter.
func (t *trial) begin(object, verb string, f line.Fields) <-chan line.Fields {
	request := line.Fields{"topic": t.topic, "group": t.topic}
	maps.Copy(request, f)
	response := make(chan line.Fields, 1)
	go func() { response <- t.Call(t.objectName(object), verb, request) }()
	return response
}

// call sends a request to the adapter and returns its response. Any error is fatal.
func (t *trial) call(object, verb string, f line.Fields) (response line.Fields) {
	select {
	case response = <-t.begin(object, verb, f):
	case <-time.After(hangTimeout):
		t.fatal("%s %s %v: no response within %v", object, verb, f, hangTimeout)
	}
	if response.Has("error") {
		t.fatal("%s %s %v: %v", object, verb, f, response)
	}
	return response
}

// eventually reports whether a condition becomes true within hangTimeout.
func eventually(condition func() bool) bool {
	deadline := time.Now().Add(hangTimeout)
	for pause := time.Millisecond; !condition(); pause = min(2*pause, 200*time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(pause)
	}
	return true
}
