package loop

import (
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A turn reads the clock after this many requests or bytes, so that small requests share the cost.
const (
	requestsPerTimeCheck = 16
	bytesPerTimeCheck    = 16 << 10
)

// turnBudget is what is left of a turn's limits on requests.
type turnBudget struct {
	requests, bytes int
	checkedBytes    int // bytes, when the time was last checked
}

func (b *turnBudget) spent() bool { return b.requests <= 0 || b.bytes <= 0 }

// checkTime ends the budget if the turn has already taken a whole slice. It reads the clock after every
// group request, because a join or a leave visits all of the group's members and partitions.
func (l *Loop) checkTime(b *turnBudget, last mail.RequestKind) {
	if last != mail.RequestGroup && b.requests%requestsPerTimeCheck != 0 && b.checkedBytes-b.bytes < bytesPerTimeCheck {
		return
	}
	if b.checkedBytes = b.bytes; l.clock.Monotonic()-l.machine.Now >= int64(port.ForegroundSlice) {
		b.requests = 0
	}
}

// receiveRequests takes requests from the reactors in turn, requestsPerBatch at a time, until their
// rings are empty or the turn's budget is spent. The next turn continues with the next reactor.
func (l *Loop) receiveRequests() (count, polls int) {
	budget := turnBudget{requestsPerTurn, bytesPerTurn, bytesPerTurn}
	for more := true; more; {
		more = false
		for range l.links {
			if budget.spent() {
				return count, polls
			}
			taken, polled := l.receive(l.links[l.nextLink], &budget)
			count, polls = count+taken, polls+polled
			more = more || taken == requestsPerBatch
			if l.nextLink++; l.nextLink == len(l.links) {
				l.nextLink = 0
			}
		}
	}
	return count, polls
}

// receiveMessages handles another shard's messages for one slice. A metadata change sends one for
// each partition.
func (l *Loop) receiveMessages(in *ring.SPSC[mail.Message]) {
	slice := l.machine.BeginSlice(port.ForegroundSlice)
	for message, ok := in.Pop(); ok; message, ok = in.Pop() {
		if l.machine.Message(&message); slice.Over() {
			return
		}
	}
}
