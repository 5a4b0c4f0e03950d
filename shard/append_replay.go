package shard

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue"
)

// divertsReplay keeps a replay of dead letters from deleting other messages (ADR 21). It reports whether it has
// taken over a transaction's request, to reject it or to append it once its keys are checked.
func (p *appender) divertsReplay(r *mail.Request, batch proto.Batch) bool {
	replay := r.Body.(*mail.Transaction).Replay
	if p.kind != kindData || !queue.NeedsReplayChecks(&p.Topic.Config, batch, replay) {
		return false
	}
	queues := p.partBySection(sectionQueues).(*queue.Partition)
	if p.Topic.Config.Cleanup.Compacts() && queues.ReplayKeysFrom(replay) < p.Replica.LogEndOffset() {
		p.appendAfterKeyCheck(queues, *r)
		return true
	}
	err := queues.CheckReplayRoom(batch)
	if err != nil {
		p.Shard.RejectAndFree(r, err)
	}
	return err != nil
}

// appendAfterKeyCheck takes a copy of the request, because otherwise every request would escape to the heap.
func (p *appender) appendAfterKeyCheck(queues *queue.Partition, r mail.Request) {
	checked := *r.Body.(*mail.Transaction)
	queues.CheckReplayKeys(requestBatch(&r), checked.Replay, func(err *proto.Error) {
		if err == nil {
			err = p.CheckServable(r.LeaderEpoch)
		}
		if err == nil {
			checked.Replay.KeysFrom, checked.Replay.Groups = p.Replica.LogEndOffset(), nil // nothing is left to check
			r.Body = &checked
			outer := p.Shard.Ledger.ActFor(r.Principal)
			err = p.appendBatch(&r)
			p.Shard.Ledger.ActFor(outer)
		}
		if err != nil {
			p.Shard.RejectAndFree(&r, err)
		}
	})
}
