package coordinator

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// call is a client's command, from its arrival until its response.
//
// A call that has to wait for markers is parked on its ID. When it wakes, it is evaluated from the
// start, exactly like a request that the network has delayed.
type call struct {
	*mail.TransactionCommand
	coordinator *Coordinator
	request     mail.Request
	timer       port.Timer
	timedOut    bool
	result      mail.TransactionResult
	commits     bool // it has decided to commit

	parkedOn *identity
	// awaited is what a parked AddPartitionsToTxn waits for. It is nil for EndTxn, which waits for
	// fewer unfinished transactions.
	awaited map[awaitedMarker]struct{}
}

type awaitedMarker struct {
	of *transaction
	in core.PartitionID
}

// parkedMax limits the calls that are parked on one ID. A client has only one at a time.
const parkedMax = 16

var (
	errTooManyWaiters = port.Overloaded("too many transaction requests are waiting for the disk or for partitions")
	errFull           = port.Overloaded("the transaction coordinator is full of open transactions and recently used transactional IDs: retry later, use fewer IDs, or raise memory.limit")
)

// Receive handles a mail.RequestTransaction.
func (c *Coordinator) Receive(r mail.Request) {
	if c.waiters >= waitersMax {
		c.shard.Reject(&r, errTooManyWaiters)
		return
	}
	k := &call{TransactionCommand: r.Body.(*mail.TransactionCommand), coordinator: c, request: r}
	if err := c.validate(k.TransactionCommand); err != nil {
		c.shard.Reply(&r, &mail.TransactionResult{Err: err})
		return
	}
	c.waiters++
	c.shard.Wheel.Arm(&k.timer, k, c.shard.Deadline(&r))
	k.run()
	if (k.Op == mail.TransactionInit || k.Native && k.Op == mail.TransactionEnd) && k.result.Err == nil {
		if id := c.byName[k.ID]; id != nil {
			c.joinSession(id, &r)
		}
	}
}

// run evaluates the command. Each operation responds to the call, fails it or parks it.
func (k *call) run() {
	c := k.coordinator
	if k.timedOut {
		c.waiters--
		return
	}
	switch k.Op {
	case mail.TransactionInit:
		c.initialize(k)
	case mail.TransactionAdd:
		c.add(k)
	case mail.TransactionEnd:
		c.end(k)
	case mail.TransactionAbort:
		c.abortForOperator(k)
	case mail.TransactionDescribe:
		c.describe(k)
	case mail.TransactionList:
		c.list(k)
	default:
		core.Assert(false, "reactors send transaction commands of known kinds")
	}
	c.claim(k)
}

// respond sends the result once the state that it reports can no longer be lost. Errors wait too,
// because a client acts on them.
func (k *call) respond(err *proto.Error) {
	k.result.Err = err
	k.coordinator.await(k)
}

// succeed responds with the producer for the next transaction.
func (k *call) succeed(next core.Producer) {
	k.result.Producer = next
	k.respond(nil)
}

// Committed sends the result.
func (k *call) Committed() {
	m := k.coordinator.shard
	if k.commits {
		m.counters.CommitNanos += max(0, m.Now-k.request.Received)
	}
	if k.finish() {
		m.Reply(&k.request, &k.result)
	}
}

// Failed responds with an error that the client can retry.
func (k *call) Failed(err *proto.Error) {
	if k.finish() {
		k.coordinator.shard.Reject(&k.request, err)
	}
}

// finish ends the call, and reports whether the client still waits for its response.
func (k *call) finish() bool {
	k.coordinator.waiters--
	k.coordinator.shard.Wheel.Disarm(&k.timer)
	return !k.timedOut
}

// Expire responds with a timeout. It does not undo changes that the call has already made.
func (k *call) Expire() {
	c := k.coordinator
	k.timedOut = true
	c.shard.Reject(&k.request, port.ErrTimedOutRequest)
	if id := k.parkedOn; id != nil {
		c.wake(id, func(parked *call) bool { return parked == k })
	}
}

func (k *call) park(id *identity) {
	if len(id.parked) >= parkedMax {
		k.Failed(errTooManyWaiters)
		return
	}
	k.parkedOn, id.parked = id, append(id.parked, k)
}

// wake schedules some of an ID's parked calls to be evaluated again at the end of the turn.
func (c *Coordinator) wake(id *identity, due func(*call) bool) {
	id.parked = slices.DeleteFunc(id.parked, func(k *call) bool {
		if !due(k) {
			return false
		}
		k.parkedOn, k.awaited, c.woken = nil, nil, append(c.woken, k)
		c.scheduleFlush()
		return true
	})
}

func (c *Coordinator) wakeAll(id *identity) { c.wake(id, func(*call) bool { return true }) }
