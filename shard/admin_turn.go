package shard

import (
	"github.com/pulsemq/pulsemq/shard/port"
)

// What the metadata does in each turn.

// run applies what is durable and tells the shards, one change after the other.
func (a *admin) run() {
	if a.member != nil {
		a.member.run()
	}
	for {
		if a.applied != nil && !a.applied.proceed() {
			return
		}
		if a.queued.Len() == 0 || !a.committed(*a.queued.Front()) {
			return
		}
		a.queued.Pop().apply()
	}
}

// busy reports whether there are shards to be told that could be.
func (a *admin) busy() bool {
	return a.applied != nil && len(a.applied.unsent) > 0 && a.machine.MayAsk()
}

// stop refuses what waits for ids; changes in the log are finished while the
// store stops.
func (a *admin) stop() {
	if a.member != nil {
		a.member.stop()
	}
	a.ids.refuse(a.machine, port.ErrShuttingDown)
}
