package progress

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// intentWaitMax is how long a request waits for a group's intents to end. It is shorter than
// offsetsTimeout and than the clients' request timeouts.
const intentWaitMax = 2 * time.Second

// intentWait is a request that waits for a group's intents to end.
type intentWait struct {
	timer    port.Timer
	log      *Log
	group    string
	takeover bool          // no offset may be staged during the wait
	rpc      *mail.Message // set if the request comes from another shard, which resends it
	blocked  func() bool
	proceed  func(*proto.Error)
}

// AwaitIntents calls proceed once blocked returns false, which is checked whenever the group's
// state changes. Proceed gets an error if that takes too long or the partition stops.
func (cs *Log) AwaitIntents(group string, blocked func() bool, proceed func(*proto.Error)) {
	cs.wait(&intentWait{group: group, blocked: blocked, proceed: proceed})
}

// hasIntents reports whether an open transaction has staged an offset or reserved jobs for the group.
func (cs *Log) hasIntents(group string) bool {
	return len(cs.Table.Intents(group))+len(cs.staging.writes[group]) > 0
}

// mustDelayChange reports whether a reset or deletion of the group would lose something. It would discard
// intents, whose transactions would commit without them, and forget jobs that are being dead-lettered.
func (cs *Log) mustDelayChange(group string) bool {
	return cs.hasIntents(group) || cs.deadLettering(group)
}

// delayChange calls proceed once mustDelayChange returns false.
func (cs *Log) delayChange(group string, rpc *mail.Message, proceed func(*proto.Error)) {
	if rpc != nil && cs.isWaiting(rpc) {
		return
	}
	cs.wait(&intentWait{group: group, rpc: rpc, takeover: true,
		blocked: func() bool { return cs.mustDelayChange(group) },
		proceed: func(err *proto.Error) {
			if err == errIntentsOpen && cs.deadLettering(group) {
				err = ErrDeadLettering
			}
			if proceed(err); cs.Queues != nil {
				cs.Queues.Resume(group)
			}
		}})
}

// ChangeWaits reports whether a reset, deletion or takeover of the group is waiting. A queue group then
// delivers no jobs, because a stream of failures could keep the request waiting forever.
func (cs *Log) ChangeWaits(group string) bool {
	return cs.staging.waiting > 0 &&
		slices.ContainsFunc(cs.staging.waits[group], func(w *intentWait) bool { return w.takeover })
}

// isWaiting reports whether an RPC is a resent one that already waits for its group's intents.
func (cs *Log) isWaiting(r *mail.Message) bool {
	return slices.ContainsFunc(cs.staging.waits[r.Group], func(w *intentWait) bool {
		return w.rpc != nil && w.rpc.From == r.From && w.rpc.RequestID == r.RequestID
	})
}

func (cs *Log) wait(w *intentWait) {
	s, m := &cs.staging, cs.shard
	if s.waiting >= WritesMax {
		w.proceed(errIntentsOpen)
		return
	}
	if w.log = cs; s.waits == nil {
		s.waits = make(map[string][]*intentWait)
	}
	s.waits[w.group] = append(s.waits[w.group], w)
	s.waiting++
	m.Wheel.Arm(&w.timer, w, m.Now+int64(intentWaitMax))
}

// wake continues the group's requests that are no longer blocked.
func (cs *Log) wake(group string) {
	for _, w := range slices.Clone(cs.staging.waits[group]) {
		if !w.blocked() {
			w.end(nil)
		}
	}
}

// Expire ends a wait that has taken too long.
func (w *intentWait) Expire() { w.end(errIntentsOpen) }

func (w *intentWait) end(err *proto.Error) {
	s := &w.log.staging
	w.log.shard.Wheel.Disarm(&w.timer)
	removeFrom(s.waits, w.group, w)
	s.waiting--
	w.proceed(err)
}

func (cs *Log) failWaits(why *proto.Error) {
	for _, group := range slices.Sorted(maps.Keys(cs.staging.waits)) {
		for _, w := range slices.Clone(cs.staging.waits[group]) {
			w.end(why)
		}
	}
}
