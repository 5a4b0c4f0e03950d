// Package pulsemqtest helps to test programs that use PulseMQ. It starts throwaway brokers, and
// records sent messages for tests that need no broker.
package pulsemqtest

import (
	"cmp"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const nodesMax = 7

// Options configures a test broker. The zero value starts one small node.
type Options struct {
	// Program is the broker's binary. The default is $PULSEMQ_BIN, and then pulsemq on the PATH. If
	// there is neither, the go command builds the broker from this module and caches it.
	Program string

	Settings    []string      // broker settings, such as "memory.limit=1GiB"
	Topics      []string      // topics to create with the broker's defaults
	Nodes       int           // 1 to 7, for programs that ask for several replicas; the default is 1
	IdleTimeout time.Duration // how long [Broker.WaitUntilIdle] waits; the default is 30 seconds
}

// Broker is a running test broker. Its methods fail the test on an error, so call them from the
// goroutine of the test that started it.
type Broker struct {
	t           testing.TB
	nodes       []*node
	idleTimeout time.Duration
}

// Start starts an empty broker on a free loopback port. The broker is killed, and its data deleted,
// when the test ends.
func Start(t testing.TB, options Options) *Broker {
	t.Helper()
	if options.Nodes < 0 || options.Nodes > nodesMax {
		t.Fatalf("pulsemqtest: Nodes is %d; it must be 1 to %d", options.Nodes, nodesMax)
	}
	b := &Broker{t: t, idleTimeout: cmp.Or(options.IdleTimeout, 30*time.Second)}
	dir := t.TempDir()
	program, err := findProgram(options.Program, dir)
	b.check(err)
	b.nodes, err = newNodes(program, dir, max(options.Nodes, 1), options.Settings)
	b.check(err)
	t.Cleanup(b.Kill)
	b.Restart()
	if len(b.nodes) >= 3 {
		b.check(b.api().waitForVoters())
	}
	for _, topic := range options.Topics {
		b.check(b.api().createTopic(topic))
	}
	return b
}

// StartBroker calls [Start] with the given settings, and returns the broker's address.
func StartBroker(t testing.TB, settings ...string) string {
	t.Helper()
	return Start(t, Options{Settings: settings}).Address()
}

// Connect calls [Start] with the given settings, and returns a client that is closed when the test
// ends.
func Connect(t testing.TB, settings ...string) *pulsemq.Client {
	t.Helper()
	return Start(t, Options{Settings: settings}).Connect()
}

// Address returns the host:port to pass to [pulsemq.Connect]. Several nodes are separated by commas.
func (b *Broker) Address() string {
	addresses := make([]string, len(b.nodes))
	for i, n := range b.nodes {
		addresses[i] = n.address
	}
	return strings.Join(addresses, ",")
}

// Connect returns a client that is closed when the test ends.
func (b *Broker) Connect(options ...pulsemq.ClientOption) *pulsemq.Client {
	b.t.Helper()
	client, err := pulsemq.Connect(b.t.Context(), b.Address(), options...)
	b.check(err)
	b.t.Cleanup(func() { client.Close() })
	return client
}

// WaitUntilIdle waits until a queue group has no job that is ready, running or being dead-lettered.
// Jobs that are delayed or waiting for a retry don't count. A consumer group is idle when it has no lag.
func (b *Broker) WaitUntilIdle(group string) {
	b.t.Helper()
	b.check(b.api().waitUntilIdle(group, b.idleTimeout))
}

// RetryNow ends the backoff of a queue group's failed jobs, and returns their number. Call
// [Broker.WaitUntilIdle] first, so that the broker knows about the failures.
func (b *Broker) RetryNow(group string) int {
	b.t.Helper()
	jobs, err := b.api().retryNow(group)
	b.check(err)
	return jobs
}

// Messages returns a topic's messages, oldest first. It includes finished jobs and affects no group.
func (b *Broker) Messages(topic string) []pulsemq.Record {
	b.t.Helper()
	records, err := b.api().messages(topic)
	b.check(err)
	return records
}

// Kill kills every node, as a crash would, and keeps the data.
func (b *Broker) Kill() {
	for _, n := range b.nodes {
		n.kill()
	}
}

// Restart kills the broker if it is running, and starts it with the same data and address.
func (b *Broker) Restart() {
	b.t.Helper()
	b.Kill()
	for _, n := range b.nodes {
		b.check(n.start())
	}
	for _, n := range b.nodes {
		b.check(n.waitUntilReady())
	}
}

func (b *Broker) api() adminAPI { return adminAPI{b.nodes[0].adminAddress} }

func (b *Broker) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatalf("pulsemqtest: %v", err)
	}
}
