package shard

import (
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file holds the metadata shard's work in each turn.

// run applies durable changes and sends them to the shards, one change at a time.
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

// busy reports whether there are unsent orders and room to send them.
func (a *admin) busy() bool {
	return a.applied != nil && len(a.applied.unsent) > 0 && a.machine.MayAsk()
}

// stop fails the requests that wait for producer IDs. Changes already in the log finish while the
// store stops.
func (a *admin) stop() {
	if a.member != nil {
		a.member.stop()
	}
	a.ids.refuse(a.machine, port.ErrShuttingDown)
}
