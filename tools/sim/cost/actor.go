package main

import (
	"iter"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// actor is a client with one connection. Its script runs as a coroutine of the simulator, so it can wait for
// responses.
type actor struct {
	*scene
	name, group string
	topics      []topic
	earliest    bool // a consumer starts at the oldest record
	fetchBytes  int  // what a consumer asks of each partition

	native   *client.Conn
	kafka    *client.KafkaConn
	wire     *world.Wire
	requests int
	received int // records
	// An expendable actor stops at an error, instead of failing the scene.
	expendable, stopped bool

	resume func() (struct{}, bool)
	yield  func(struct{}) bool
}

// sent has the names of the request types that actors have sent.
var sent = map[string]bool{}

func (s *scene) newActor(name string, topics []topic) *actor {
	return &actor{scene: s, name: name, group: name, topics: topics, fetchBytes: smallMessages.fetchBytes}
}

func (a *actor) begin(script func()) {
	a.resume, _ = iter.Pull(func(yield func(struct{}) bool) { a.yield = yield; script() })
	a.wake()
}

// wake lets the script check what it is waiting for.
func (a *actor) wake() {
	if !a.stopped {
		a.resume()
	}
}

func (a *actor) wait(done func() bool) {
	for !done() {
		a.yield(struct{}{})
	}
}

// waitUpTo is like wait, but gives up after some nanoseconds.
func (a *actor) waitUpTo(nanos int64, done func() bool) {
	over := false
	a.After(nanos, func() { over = true; a.wake() })
	a.wait(func() bool { return over || done() })
}

// require ends the script unless ok is set.
func (a *actor) require(ok bool, response any) {
	if ok {
		return
	}
	if a.stopped = true; !a.expendable {
		a.Fail("%s got %T %+v", a.name, response, response)
	}
	a.yield(struct{}{})
}

func (a *actor) connect(kafka bool) {
	open := false
	ready := func() { open = true; a.wake() }
	if kafka {
		a.kafka = &client.KafkaConn{World: a.World, Ready: ready}
		a.wire = a.Dial(a.node, a.kafka, true)
		a.kafka.Wire = a.wire
	} else {
		a.native = a.NewConn(a.name, a.node)
		a.wire = a.Dial(a.node, a.native, false)
		a.native.Wire, a.native.Ready, a.native.Closed = a.wire, ready, true // it must not reconnect
		sent[proto.CommandHello.String()] = true
	}
	a.wait(func() bool { return open })
}

// send sends a native request without waiting for its response.
func (a *actor) send(m proto.Message, done func(proto.Message, *proto.Error)) {
	a.require(a.native.Wire != nil, "disconnected")
	a.requests, sent[m.Command().String()] = a.requests+1, true
	a.native.Request(m, func(m proto.Message, e *proto.Error) { done(m, e); a.wake() })
}

// call sends a native request and returns its response.
func call[R proto.Message](a *actor, m proto.Message) R {
	var response any
	a.send(m, func(m proto.Message, e *proto.Error) {
		if response = m; m == nil {
			response = e
		}
	})
	a.wait(func() bool { return response != nil })
	r, ok := response.(R)
	a.require(ok, response)
	return r
}

// ask sends a Kafka request and returns its response.
func ask[R kmsg.Response](a *actor, m kmsg.Request) R {
	a.require(a.kafka.Wire != nil, "disconnected")
	a.requests, sent[kmsg.NameForKey(m.Key())] = a.requests+1, true
	var response kmsg.Response
	done := false
	a.kafka.Send(m, func(m kmsg.Response) { response, done = m, true; a.wake() })
	a.wait(func() bool { return done })
	r, ok := response.(R)
	a.require(ok, response)
	return r
}

// partition identifies one of an actor's partitions.
type partition struct {
	topic
	number int
}

func (a *actor) partitions() (all []partition) {
	for _, t := range a.topics {
		for number := range t.partitions {
			all = append(all, partition{t, number})
		}
	}
	return all
}

func (a *actor) topicNames() []string { return each(a.topics, func(t topic) string { return t.name }) }

// take counts the records of some batches, and returns the offset after them.
func (a *actor) take(batches []byte, next int64) int64 {
	for batches, control := client.CutControlBatch(batches); ; {
		b, rest, err := proto.NextBatch(batches)
		if err != nil {
			if control != nil {
				return control.NextOffset()
			}
			return next
		}
		a.received += int(b.NextOffset() - b.BaseOffset())
		batches, next = rest, b.NextOffset()
	}
}

// each maps a slice.
func each[T, U any](list []T, f func(T) U) []U {
	result := make([]U, len(list))
	for i, item := range list {
		result[i] = f(item)
	}
	return result
}

// eachNumber maps a topic's partition numbers.
func eachNumber[U any](t topic, f func(int32) U) []U {
	result := make([]U, t.partitions)
	for i := range result {
		result[i] = f(int32(i))
	}
	return result
}
