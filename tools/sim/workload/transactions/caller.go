package transactions

import (
	"reflect"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// verdict is how a client interprets the outcome of a request.
type verdict uint8

const (
	succeeded  verdict = iota
	rejected           // a retry would not help
	transient          // retry, possibly on another node
	challenged         // retry on the same connection
	noResponse         // the connection was lost or abandoned
	gaveUp             // the client stopped retrying, so the outcome is unknown
)

// mishaps are the probabilities of an application's own faults. They end when the run is healed.
type mishaps struct {
	lateRequest   [client.Roles]float64 // it is held in the network while the client continues
	lateResponse  float64
	pause         float64 // the client freezes before a request
	staleLeader   float64
	giveUp        float64 // instead of a retry
	abort         float64
	brokerFault   float64 // a fault hits the broker that is handling a request
	slowJob       float64 // a worker outlives its lease
	operatorAbort float64
	groupChange   float64 // an operator resets or deletes the group during a transaction

	held []*world.Wire // with a late request
}

// exchange is a request that is repeated until it has a final verdict.
type exchange struct {
	to        client.Destination
	mayGiveUp bool
	send      func(*connection, func(verdict))
	done      func(verdict) // succeeded, rejected or gaveUp
	attempts  int
}

// caller sends one process's requests. After a timeout, it abandons the connection and opens
// another.
type caller struct {
	*Run
	*mishaps
	connections  map[client.Destination]*connection
	destinations []client.Destination // the keys of connections, in a repeatable order
	scratch      *output              // the current transaction also writes to this topic, unless it is nil
	stopped      bool
	patient      bool // it never uses short timeouts
}

func (r *Run) newCaller() *caller {
	return &caller{Run: r, mishaps: &mishaps{}, connections: map[client.Destination]*connection{}}
}

// happens draws a mishap.
func (r *Run) happens(probability float64) bool {
	return probability > 0 && !r.Healed && r.Random.Float64() < probability
}

// stepTime is about the longest that a durable write takes without faults.
func (r *Run) stepTime() int64 {
	return 1e6 + 2*r.Plan.DiskLatencyMax + 2*r.Network.DelayMax
}

func (k *caller) timeout() int64 {
	if k.patient || !k.impatient {
		return client.RequestTime
	}
	return 40e6 + 6*k.stepTime()
}

// route returns the node that the client takes for a destination's leader.
func (k *caller) route(to client.Destination) *world.Node {
	view := k.NewestView()
	if k.happens(k.staleLeader) {
		view = world.Pick(k.World, k.Nodes...).CurrentView()
	}
	if _, leader := to.In(view); leader != 0 {
		return k.Nodes[leader-1]
	}
	return world.Pick(k.World, k.Nodes...)
}

func (k *caller) connect(to client.Destination) *connection {
	c, known := k.connections[to]
	if !known {
		k.destinations = append(k.destinations, to)
	}
	if !known || c.closed {
		c = k.Run.dial(k.route(to), to.Kafka, k.Chance(2))
		k.connections[to] = c
	}
	return c
}

// disconnect ends the process. None of its callbacks run afterward.
func (k *caller) disconnect() {
	k.stopped = true
	for _, to := range k.destinations {
		k.connections[to].abandon()
	}
}

func (k *caller) call(x *exchange) {
	if k.happens(k.pause) {
		k.After(k.Between(0, world.Pick[int64](k.World, 20e6, 200e6, 1e9)), func() { k.attempt(x) })
	} else {
		k.attempt(x)
	}
}

func (k *caller) attempt(x *exchange) {
	if k.stopped {
		return
	}
	x.attempts++
	c, call, over := k.connect(x.to), &pendingCall{}, false
	call.finish = func(v verdict) {
		if !over && !k.stopped {
			over = true
			c.calls = slices.DeleteFunc(c.calls, func(other *pendingCall) bool { return other == call })
			k.conclude(x, c, v)
		}
	}
	call.send = func() {
		k.disturb(x.to, c)
		x.send(c, call.finish)
	}
	c.start(call)
	k.After(k.timeout(), func() {
		if !over {
			c.abandon()
		}
	})
}

func (k *caller) conclude(x *exchange, c *connection, v verdict) {
	if v == transient && k.route(x.to) != c.node {
		c.abandon()
	}
	// A coordinator's clients give up only on a timeout. A producer also has a limit on retries.
	mayGiveUp := x.mayGiveUp && (v == noResponse || x.to.Role == client.ToPartition)
	switch {
	case k.stopped:
	case v == succeeded || v == rejected:
		x.done(v)
	case mayGiveUp && k.happens(k.giveUp),
		x.mayGiveUp && x.attempts > 3 && k.scratch != nil && k.scratch.Topic.Deleted:
		x.done(gaveUp)
	default:
		k.After(k.Between(0, 2e6<<min(x.attempts, 7)), func() { k.attempt(x) })
	}
}

// disturb injects the faults that go with a request. A late request is released by a later one, so
// that it arrives in the middle of another transaction.
func (k *caller) disturb(to client.Destination, c *connection) {
	if len(k.held) > 0 && k.Chance(4) {
		i := k.Random.IntN(len(k.held))
		w := k.held[i]
		k.held = slices.Delete(k.held, i, i+1)
		k.After(k.Between(0, k.stepTime()), func() { k.release(w) })
	}
	switch w := c.wire; {
	case k.happens(k.lateRequest[to.Role]):
		w.Delayed, k.held = true, append(k.held, w)
	case k.happens(k.lateResponse):
		w.Stall()
		k.After(k.Between(0, 2*k.timeout()), w.Resume)
	case k.happens(k.brokerFault):
		k.After(k.Between(0, k.stepTime()), func() { k.strikeLeader(to, c.node) })
	}
}

func (r *Run) release(w *world.Wire) {
	if w.Delayed && w.End == nil && !w.Closed {
		r.Count(eventLateRequest)
		r.Note("late request", w.Number)
	}
	w.Delayed = false
	w.MoveUp()
}

// nativeExchange prepares a native request. judge sees each attempt's outcome, and may replace the
// verdict. A response's first failed item counts as its error.
func (k *caller) nativeExchange(to client.Destination, request proto.Message,
	judge func(proto.Message, *proto.Error, verdict) verdict) *exchange {
	return &exchange{to: to, send: func(c *connection, finish func(verdict)) {
		c.native.Request(request, func(m proto.Message, e *proto.Error) {
			if m == nil && e == nil {
				return // the connection reports its own loss
			}
			if e == nil {
				e = client.FirstItemError(m)
			}
			finish(judge(m, e, k.nativeVerdict(request, e)))
		})
	}}
}

// callNative repeats a request until it succeeds or is rejected.
func (k *caller) callNative(to client.Destination, request proto.Message, done func(proto.Message, *proto.Error)) {
	var response proto.Message
	var failure *proto.Error
	x := k.nativeExchange(to, request, func(m proto.Message, e *proto.Error, v verdict) verdict {
		response, failure = m, e
		return v
	})
	x.done = func(verdict) { done(response, failure) }
	k.call(x)
}

// groupOf returns the group that a request is about, or "".
func groupOf(request proto.Message) string {
	if group := reflect.ValueOf(request).Elem().FieldByName("Group"); group.IsValid() {
		return group.String()
	}
	return ""
}

// nativeVerdict fails the run on an error that a correct client must never get.
func (k *caller) nativeVerdict(request proto.Message, e *proto.Error) verdict {
	if e == nil {
		return succeeded
	}
	k.lastError = e.Error()
	switch e.Code {
	case proto.CodeTransactionAborted, proto.CodeUnknownTransaction, proto.CodeInvalidTransactionState,
		proto.CodeInvalidProducerEpoch, proto.CodeOutOfOrderSequence, proto.CodeUnknownProducer,
		proto.CodeStaleEpoch, proto.CodeLeaseLost:
		return rejected
	case proto.CodeGroupNotEmpty, proto.CodeUnknownGroup:
		if !slices.ContainsFunc(k.applications, func(a *application) bool {
			return a.change == groupDeleted && a.group == groupOf(request)
		}) {
			k.Fail("%v gets %v", request.Command(), e)
		}
		return rejected
	case proto.CodeStorageFull:
		k.Count(eventDiskFull)
	case proto.CodeUnknownTopic: // a lagging node may not know it yet
	default:
		if !client.IsTransient(e) || e.Code == proto.CodeTransactionBusy {
			k.Fail("%v gets %v", request.Command(), e)
		}
	}
	return transient
}

// kafkaExchange prepares a Kafka request, like nativeExchange.
func (k *caller) kafkaExchange(to client.Destination, request kmsg.Request,
	judge func(kmsg.Response, int16, verdict) verdict) *exchange {
	return &exchange{to: to, send: func(c *connection, finish func(verdict)) {
		c.kafka.Send(request, func(m kmsg.Response) {
			if m != nil {
				code := kafkaCodeOf(m)
				finish(judge(m, code, k.kafkaVerdict(request, code)))
			}
		})
	}}
}

// callKafka repeats a request until it succeeds or is rejected. With mayGiveUp, it may also end with
// an unknown outcome.
func (k *caller) callKafka(to client.Destination, request kmsg.Request, mayGiveUp bool,
	done func(kmsg.Response, verdict)) {
	var response kmsg.Response
	x := k.kafkaExchange(to, request, func(m kmsg.Response, _ int16, v verdict) verdict {
		response = m
		return v
	})
	x.mayGiveUp, x.done = mayGiveUp, func(v verdict) { done(response, v) }
	k.call(x)
}

// kafkaCodeOf returns the first error code in a response.
func kafkaCodeOf(m kmsg.Response) int16 {
	switch m := m.(type) {
	case *kmsg.InitProducerIDResponse:
		return m.ErrorCode
	case *kmsg.AddPartitionsToTxnResponse:
		for _, p := range m.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				return p.ErrorCode
			}
		}
		return 0
	case *kmsg.AddOffsetsToTxnResponse:
		return m.ErrorCode
	case *kmsg.EndTxnResponse:
		return m.ErrorCode
	case *kmsg.TxnOffsetCommitResponse:
		return m.Topics[0].Partitions[0].ErrorCode
	case *kmsg.ProduceResponse:
		return m.Topics[0].Partitions[0].ErrorCode
	case *kmsg.FetchResponse:
		return m.Topics[0].Partitions[0].ErrorCode
	case *kmsg.ListOffsetsResponse:
		return m.Topics[0].Partitions[0].ErrorCode
	case *kmsg.JoinGroupResponse:
		return m.ErrorCode
	case *kmsg.SyncGroupResponse:
		return m.ErrorCode
	}
	r := m.(*kmsg.OffsetFetchResponse)
	for i := 0; r.ErrorCode == 0 && i < len(r.Topics[0].Partitions); i++ {
		if code := r.Topics[0].Partitions[i].ErrorCode; code != 0 {
			return code
		}
	}
	return r.ErrorCode
}

// deletedTopicCode returns the error for a commit after one of the transaction's topics was deleted.
func deletedTopicCode(end *kmsg.EndTxnRequest) int16 {
	if end.Version < 4 {
		return kafkaUnknownProducer
	}
	return client.KafkaTransactionAbortable
}

// kafkaVerdict fails the run on an error that a correct client must never get.
func (k *caller) kafkaVerdict(request kmsg.Request, code int16) verdict {
	if code == 0 {
		return succeeded
	}
	k.lastError = kmsg.NameForKey(request.Key()) + ": " + client.NativeError(code).Text
	k.Note(k.lastError)
	if end, ok := request.(*kmsg.EndTxnRequest); ok && code == deletedTopicCode(end) {
		if !end.Commit || k.scratch == nil || !k.scratch.Topic.Deleted {
			k.Fail("a Kafka client gets %s, although it commits nothing to a deleted topic", k.lastError)
		}
		return rejected
	}
	switch code {
	case client.KafkaConcurrentTransactions:
		k.Count(eventChallenge)
		return challenged
	case client.KafkaStorageError:
		if k.Plan.FullDisk {
			k.Count(eventDiskFull)
		}
		return transient
	case client.KafkaInvalidProducerIDMapping:
		if k.epochMax == 0 && k.AbandonedAt == 0 && !k.reportedLoss() {
			k.Fail("a Kafka client gets %s, although no producer ID was replaced", k.lastError)
		}
	case client.KafkaCorrupt:
		if !k.Plan.Flips {
			k.Fail("a Kafka client gets %s, although no bit has flipped", k.lastError)
		}
	case kafkaUnknownProducer:
		if request.Key() != kmsg.Produce.Int16() {
			k.Fail("a Kafka client gets an unexpected error from %s", k.lastError)
		}
	case client.KafkaUnknownTopic, client.KafkaNotLeader, client.KafkaTimedOut, client.KafkaCoordinatorLoading, client.KafkaNoCoordinator,
		client.KafkaNotCoordinator, client.KafkaNotEnoughReplicas, client.KafkaUnstableOffset:
		return transient
	case client.KafkaOffsetOutOfRange, client.KafkaIllegalGeneration, client.KafkaUnknownMember, client.KafkaRebalancing,
		client.KafkaOutOfOrder, client.KafkaInvalidProducerEpoch, client.KafkaInvalidTransactionState, client.KafkaFencedInstance,
		client.KafkaProducerFenced, client.KafkaTransactionAbortable:
	default:
		k.Fail("a Kafka client gets an unexpected error from %s", k.lastError)
	}
	return rejected
}
