package intent

import (
	"container/list"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// joining is the state of an open intent's join. Only the leader has it.
//
// Invariant: until the intent is closed, its join is queued, in flight, or waiting for the timer.
type joining struct {
	fresh     bool       // this leader appended the intent
	since     int64      // monotonic; when this leader appended it or started serving
	grantedAt int64      // monotonic; when the coordinator last granted its join, or 0
	lastIndex core.Index // of the last batch that this leader appended to it

	// transactionalID is the ID that requests for this intent have named, or "" before the first.
	transactionalID string
	granted         bool         // the coordinator has granted a join with that ID
	closed          *proto.Error // set once the intent accepts no more writes
	waiters         core.Queue[*waiter]

	timer   port.Timer
	queued  *list.Element // in its coordinator's queue
	request *joinRequest
}

// waiter is a write that waits for its commit and for its intent's join. An intent's writes are
// acknowledged in order.
type waiter struct {
	intent    *intent
	owner     port.CommitWaiter
	committed bool
}

// Committed acknowledges the write, unless it still waits for the join or for an earlier write.
func (w *waiter) Committed() {
	w.committed = true
	w.intent.release()
	w.intent.dropResponded()
}

// Failed fails all of the intent's writes, because the partition has stopped serving.
func (w *waiter) Failed(err *proto.Error) { w.intent.failWaiters(err) }

// Join notifies w once the coordinator has registered a staged offset or a set of reserved jobs.
func (s *State) Join(id core.IntentID, transactionalID string, w port.CommitWaiter) {
	switch in := s.byID[id]; {
	case in == nil:
		w.Failed(mail.JoinRejected.Err())
	case in.closed != nil:
		w.Failed(in.closed)
	case !s.serving:
		w.Failed(port.ErrShuttingDown)
	case in.transactionalID != "" && transactionalID != "" && in.transactionalID != transactionalID:
		w.Failed(mail.JoinWrongID.Err())
	case s.waiters >= 2*waitersMax: // Admit stops new writes much earlier, so this is a retry
		w.Failed(errTooManyWaiters)
	default:
		if waiter := in.wait(transactionalID, w); !s.awaitQuorumSync(waiter) {
			waiter.Committed()
		}
	}
}

// wait adds a waiter, and starts a join unless a granted or pending join already covers the write.
func (in *intent) wait(transactionalID string, owner port.CommitWaiter) *waiter {
	if in.transactionalID == "" && transactionalID != "" {
		in.transactionalID, in.granted = transactionalID, false
		in.ask()
	} else if !in.granted && in.waiters.Len() == 0 && in.queued == nil && in.request == nil {
		in.ask()
	}
	w := &waiter{intent: in, owner: owner}
	in.waiters.Push(w)
	in.state.waiters++
	return w
}

// timedOut frees the slots of a producer's timed-out writes. Otherwise one coordinator that is down
// could use up the slots of all the partition's transactions.
func (s *State) timedOut(producer core.Producer) {
	if in := s.byProducer[producer]; in != nil {
		in.dropResponded()
	}
}

// dropResponded removes the oldest writes while they are committed and have timed out. An uncommitted
// write keeps its slot, because the commit queue still refers to it.
func (in *intent) dropResponded() {
	for in.waiters.Len() > 0 {
		w := *in.waiters.Front()
		if owner, ok := w.owner.(*ack); !ok || !w.committed || !owner.Responded {
			return
		}
		in.state.waiters--
		in.waiters.Pop()
	}
}

func (in *intent) release() {
	for in.granted && in.waiters.Len() > 0 && (*in.waiters.Front()).committed {
		in.state.waiters--
		in.waiters.Pop().owner.Committed()
	}
}

func (in *intent) failWaiters(err *proto.Error) {
	for in.waiters.Len() > 0 {
		in.state.waiters--
		in.waiters.Pop().owner.Failed(err)
	}
}

// close stops the intent's join, and fails its current and future writes.
func (in *intent) close(why *proto.Error) {
	if in.closed == nil {
		in.closed = why
		in.stopAsking()
		in.failWaiters(why)
	}
}

func (in *intent) stopAsking() {
	in.state.Shard.Wheel.Disarm(&in.timer)
	in.state.shared.withdraw(in)
}

func (in *intent) askAfter(delay time.Duration) {
	m := in.state.Shard
	m.Wheel.Arm(&in.timer, in, m.Now+int64(delay))
}

// Expire repeats the join.
func (in *intent) Expire() { in.ask() }

// ask queues the intent's join, which replaces any earlier one.
func (in *intent) ask() {
	s := in.state
	if in.closed != nil || !s.serving {
		return
	}
	in.stopAsking()
	switch term, _ := s.Replica.Epochs().Last(); {
	case in.ID.Term == term.Term && term.Index > s.Replica.CommittedIndex(core.DurabilitySync):
		// A single broker that crashes before a term's first entry is durable uses the term again. The
		// intent's ID could then be reused, so no coordinator may learn it yet.
		in.askAfter(joinInterval)
		s.Commits.Wait(term.Index, port.CommitDurable, termWaiter{in})
	case in.inDoubt() && s.mayHandOver():
		in.askAfter(joinBackoff) // the leadership may move to a replica that has the marker
	default:
		s.shared.enqueue(in)
	}
}

// OverdueNanos returns the longest time for which an open intent has been waiting for its coordinator
// to grant its join. While the coordinator is down, the transaction can neither end nor time out.
func (s *State) OverdueNanos() (longest int64) {
	for e := s.open.Front(); e != nil && s.serving; e = e.Next() {
		in := e.Value.(*intent)
		longest = max(longest, s.Shard.Now-max(in.since, in.grantedAt)-int64(joinInterval))
	}
	return longest
}

// termWaiter sends an intent's join once the first entry of its term is durable.
type termWaiter struct{ intent *intent }

func (w termWaiter) Committed()          { w.intent.ask() }
func (w termWaiter) Failed(*proto.Error) {}

func (in *intent) join() mail.Join {
	j := mail.Join{Intent: in.ID, Partition: in.state.ID, Kind: in.Kind, Number: in.Number,
		First: in.first, CheckOnly: in.inDoubt()}
	if !in.granted {
		j.TransactionalID = in.transactionalID
	}
	return j
}

// joined handles the coordinator's response.
func (in *intent) joined(result mail.JoinResult) {
	s := in.state
	switch result {
	case mail.JoinGranted:
		in.granted, in.grantedAt = true, s.Shard.Now
		in.askAfter(joinInterval)
		in.release()
	case mail.JoinCommitted, mail.JoinAborted:
		in.end(result == mail.JoinCommitted, result.Err())
	case mail.JoinWrongID:
		if s.shared.Counts.JoinsRejected++; in.fresh {
			in.abort(result) // every join has named this ID, so the intent is not registered
			return
		}
		// An earlier leader may have registered the intent for the rightful owner.
		in.transactionalID = ""
		in.ask()
		in.failWaiters(result.Err())
	case mail.JoinFenced, mail.JoinRejected, mail.JoinTooLarge:
		if in.inDoubt() && in.mergeIntoEarlierRun() {
			return
		}
		s.shared.Counts.JoinsRejected++
		in.abort(result)
	default:
		in.askAfter(joinBackoff)
	}
}

// abort aborts an intent that no transaction includes.
func (in *intent) abort(result mail.JoinResult) {
	s := in.state
	if s.shared.Counts.SelfAborts++; in.inDoubt() {
		s.shared.Counts.AbortsInDoubt++
		s.Shard.Stats.Corrupt++
		s.Shard.ReportTransactionLoss()
		s.Shard.Ports.Log.Error("a partition lost the outcome of a transaction and has aborted its part; committed messages, offsets or job acknowledgments may be missing",
			"topic", s.Topic.Name, "partition", int(s.Number), "producer", int64(in.ID.Producer.ID),
			"first_offset", int64(in.first))
	}
	in.end(false, result.Err())
}

// end writes the intent's marker without waiting for the coordinator to send one.
func (in *intent) end(commit bool, why *proto.Error) {
	s := in.state
	in.close(why)
	s.write(&marker{state: s, Marker: format.Marker{Commit: commit, Intents: []core.IntentID{in.ID}}})
}
