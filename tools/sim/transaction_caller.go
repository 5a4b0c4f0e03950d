package main

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

// verdict is how a client interprets the outcome of a request.
type verdict uint8

const (
	succeeded  verdict = iota
	refused            // a retry would not help
	transient          // retry, possibly on another node
	challenged         // retry on the same connection
	unanswered         // the connection was lost or abandoned
	gaveUp             // the client stopped retrying, so the outcome is unknown
)

// mishaps are the probabilities of an application's own faults. They end when the run is healed.
type mishaps struct {
	lateRequest   [roles]float64 // it is held in the network while the client continues
	lateResponse  float64
	pause         float64 // the client freezes before a request
	staleLeader   float64
	giveUp        float64 // instead of a retry
	abort         float64
	brokerFault   float64 // a fault hits the broker that is handling a request
	slowJob       float64 // a worker outlives its lease
	operatorAbort float64
	groupChange   float64 // an operator resets or deletes the group during a transaction

	held []*wire // with a late request
}

// exchange is a request that is repeated until it has a final verdict.
type exchange struct {
	to        destination
	mayGiveUp bool
	send      func(*connection, func(verdict))
	done      func(verdict) // succeeded, refused or gaveUp
	attempts  int
}

// caller sends one process's requests. After a timeout, it abandons the connection and opens
// another.
type caller struct {
	*transactionRun
	*mishaps
	connections  map[destination]*connection
	destinations []destination // the keys of connections, in a repeatable order
	stopped      bool
	patient      bool // it never uses short timeouts
}

func (r *transactionRun) newCaller() *caller {
	return &caller{transactionRun: r, mishaps: &mishaps{}, connections: map[destination]*connection{}}
}

// happens draws a mishap.
func (r *transactionRun) happens(probability float64) bool {
	return probability > 0 && !r.healed && r.random.Float64() < probability
}

// stepTime is about the longest that a durable write takes without faults.
func (r *transactionRun) stepTime() int64 {
	return 1e6 + 2*r.plan.diskLatencyMax + 2*r.network.delayMax
}

func (k *caller) timeout() int64 {
	if k.patient || !k.impatient {
		return requestTime
	}
	return 40e6 + 6*k.stepTime()
}

// route returns the node that the client takes for a destination's leader.
func (k *caller) route(to destination) *node {
	view := k.newestView()
	if k.happens(k.staleLeader) {
		view = pick(k.world, k.nodes...).currentView()
	}
	if _, leader := to.in(view); leader != 0 {
		return k.nodes[leader-1]
	}
	return pick(k.world, k.nodes...)
}

func (k *caller) connect(to destination) *connection {
	c, known := k.connections[to]
	if !known {
		k.destinations = append(k.destinations, to)
	}
	if !known || c.closed {
		c = k.transactionRun.dial(k.route(to), to.kafka, k.chance(2))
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
		k.after(k.between(0, pick[int64](k.world, 20e6, 200e6, 1e9)), func() { k.attempt(x) })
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
	k.after(k.timeout(), func() {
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
	mayGiveUp := x.mayGiveUp && (v == unanswered || x.to.role == toPartition)
	switch {
	case k.stopped:
	case v == succeeded || v == refused:
		x.done(v)
	case mayGiveUp && k.happens(k.giveUp):
		x.done(gaveUp)
	default:
		k.after(k.between(0, 2e6<<min(x.attempts, 7)), func() { k.attempt(x) })
	}
}

// disturb injects the faults that go with a request. A late request is released by a later one, so
// that it arrives in the middle of another transaction.
func (k *caller) disturb(to destination, c *connection) {
	if len(k.held) > 0 && k.chance(4) {
		i := k.random.IntN(len(k.held))
		w := k.held[i]
		k.held = slices.Delete(k.held, i, i+1)
		k.after(k.between(0, k.stepTime()), func() { k.release(w) })
	}
	switch w := c.wire; {
	case k.happens(k.lateRequest[to.role]):
		w.held, k.held = true, append(k.held, w)
	case k.happens(k.lateResponse):
		w.stall()
		k.after(k.between(0, 2*k.timeout()), w.resume)
	case k.happens(k.brokerFault):
		k.after(k.between(0, k.stepTime()), func() { k.strikeLeader(to, c.node) })
	}
}

func (r *transactionRun) release(w *wire) {
	if w.held && w.end == nil && !w.closed {
		r.count(eventLateRequest)
		r.note("late request", w.number)
	}
	w.held = false
	w.moveUp()
}

// nativeExchange prepares a native request. judge sees each attempt's outcome, and may replace the
// verdict. A response's first failed item counts as its error.
func (k *caller) nativeExchange(to destination, request proto.Message,
	judge func(proto.Message, *proto.Error, verdict) verdict) *exchange {
	return &exchange{to: to, send: func(c *connection, finish func(verdict)) {
		c.native.ask(request, func(m proto.Message, e *proto.Error) {
			if m == nil && e == nil {
				return // the connection reports its own loss
			}
			if e == nil {
				e = firstItemError(m)
			}
			finish(judge(m, e, k.nativeVerdict(request, e)))
		})
	}}
}

// callNative repeats a request until it succeeds or is refused.
func (k *caller) callNative(to destination, request proto.Message, done func(proto.Message, *proto.Error)) {
	var response proto.Message
	var failure *proto.Error
	x := k.nativeExchange(to, request, func(m proto.Message, e *proto.Error, v verdict) verdict {
		response, failure = m, e
		return v
	})
	x.done = func(verdict) { done(response, failure) }
	k.call(x)
}

func firstItemError(m proto.Message) *proto.Error {
	switch m := m.(type) {
	case *proto.CommitOffsetResponse:
		return itemError(&m.Items[0].Error)
	case *proto.FetchOffsetsResponse:
		return itemError(&m.Items[0].Error)
	case *proto.ListOffsetsResponse:
		return itemError(&m.Items[0].Error)
	case *proto.DescribeQueueResponse:
		return itemError(&m.Items[0].Error)
	case *proto.LeaseResponse:
		if len(m.Errors) > 0 {
			return &m.Errors[0].Error
		}
	case *proto.SettleResponse:
		for i := range m.Ranges {
			if e := itemError(&m.Ranges[i].Error); e != nil {
				return e
			}
		}
	}
	return nil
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
		return refused
	case proto.CodeGroupNotEmpty, proto.CodeUnknownGroup:
		if !slices.ContainsFunc(k.applications, func(a *application) bool {
			return a.change == groupDeleted && a.group == groupOf(request)
		}) {
			k.fail("%v gets %v", request.Command(), e)
		}
		return refused
	case proto.CodeStorageFull:
		k.count(eventDiskFull)
	case proto.CodeUnknownTopic: // a lagging node may not know it yet
	default:
		if !passing(e) || e.Code == proto.CodeTransactionBusy {
			k.fail("%v gets %v", request.Command(), e)
		}
	}
	return transient
}

// kafkaExchange prepares a Kafka request, like nativeExchange.
func (k *caller) kafkaExchange(to destination, request kmsg.Request,
	judge func(kmsg.Response, int16, verdict) verdict) *exchange {
	return &exchange{to: to, send: func(c *connection, finish func(verdict)) {
		c.kafka.send(request, func(m kmsg.Response) {
			if m != nil {
				code := kafkaCodeOf(m)
				finish(judge(m, code, k.kafkaVerdict(request, code)))
			}
		})
	}}
}

// callKafka repeats a request until it succeeds or is refused. With mayGiveUp, it may also end with
// an unknown outcome.
func (k *caller) callKafka(to destination, request kmsg.Request, mayGiveUp bool,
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

// kafkaVerdict fails the run on an error that a correct client must never get.
func (k *caller) kafkaVerdict(request kmsg.Request, code int16) verdict {
	if code == 0 {
		return succeeded
	}
	k.lastError = kmsg.NameForKey(request.Key()) + ": " + nativeError(code).Text
	k.note(k.lastError)
	switch code {
	case kafkaConcurrentTransactions:
		k.count(eventChallenge)
		return challenged
	case kafkaStorageError:
		if k.plan.fullDisk {
			k.count(eventDiskFull)
		}
		return transient
	case kafkaInvalidProducerIDMapping:
		if k.epochMax == 0 && k.retiredUntil == 0 && !k.reportedLoss() {
			k.fail("a Kafka client gets %s, although no producer ID was replaced", k.lastError)
		}
	case kafkaCorrupt:
		if !k.plan.flips && !k.plan.diskFaults {
			k.fail("a Kafka client gets %s, although no disk has failed", k.lastError)
		}
	case kafkaUnknownProducer:
		if request.Key() != kmsg.Produce.Int16() {
			k.fail("a Kafka client gets an unexpected error from %s", k.lastError)
		}
	case kafkaUnknownTopic, kafkaNotLeader, kafkaTimedOut, kafkaCoordinatorLoading, kafkaNoCoordinator,
		kafkaNotCoordinator, kafkaNotEnoughReplicas, kafkaUnstableOffset:
		return transient
	case kafkaOffsetOutOfRange, kafkaIllegalGeneration, kafkaUnknownMember, kafkaRebalancing,
		kafkaOutOfOrder, kafkaInvalidProducerEpoch, kafkaInvalidTransactionState, kafkaFencedInstance,
		kafkaProducerFenced, kafkaTransactionAbortable:
	default:
		k.fail("a Kafka client gets an unexpected error from %s", k.lastError)
	}
	return refused
}
