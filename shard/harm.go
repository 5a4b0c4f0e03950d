package shard

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// This file counts the messages and jobs that a change of settings would lose or reorder in one partition.
// Numbers of messages are differences of offsets, so they include the gaps that compaction has left.

func (m *Machine) harmService() port.Service {
	return port.Service{Messages: map[mail.MessageKind]func(*mail.Message){
		mail.MessageCountHarm: func(r *mail.Message) {
			if p := m.addressee(r, kindData|kindSchedule); p != nil {
				r.Body = slices.Clone(r.Body) // the request waits
				p.respondConfirmed(r, (*partition).countHarm)
			}
		},
	}}
}

// countHarm responds to a mail.MessageCountHarm.
func (p *partition) countHarm(r *mail.Message) {
	m, caller := p.machine, port.CallerOf(r)
	fail := func(code proto.Code) { m.RespondToRPC(caller.From, caller.RequestID, mail.Message{Code: code}) }
	q, valid := mail.ParseHarmQuery(r.Body)
	if !valid {
		fail(proto.CodeInvalidRequest)
		return
	}
	if p.kind == kindSchedule {
		if delayed, known := existing[*schedule.Scheduler](&p.partitionState).Undelivered(); known {
			harm := harmToDelayed(q.Risks, delayed)
			m.RespondToRPC(caller.From, caller.RequestID, mail.Message{Body: harm.Body()})
		} else {
			fail(proto.CodeNotLeader) // the sender tries again
		}
		return
	}
	respond := func(tooOldBelow core.Offset) {
		harm := p.harmOf(&q, tooOldBelow)
		m.RespondToRPC(caller.From, caller.RequestID, mail.Message{Body: harm.Body()})
	}
	if !q.Has(mail.RiskAge) {
		respond(0)
		return
	}
	p.findOlderThan(q.RetentionTime, p.HighWatermark(), respond, fail)
}

// harmToDelayed returns the counts of a schedule topic. Each risk applies to all of its messages.
func harmToDelayed(risks mail.Risks, delayed int64) (h mail.Harm) {
	count := func(risk mail.Risks, kind int) {
		if risks.Has(risk) {
			h[kind] = delayed
		}
	}
	count(mail.RiskTTL, mail.ExpiringMessages)
	count(mail.RiskDropExpired, mail.DroppedExpiredJobs)
	count(mail.RiskCompaction, mail.CompactedMessages)
	count(mail.RiskOrder, mail.OvertakenJobs)
	count(mail.RiskFilter, mail.SkippedJobs)
	return h
}

// harmOf returns the counts. The messages below tooOldBelow are older than the new retention.ms.
func (p *partition) harmOf(q *mail.HarmQuery, tooOldBelow core.Offset) (h mail.Harm) {
	start, end := p.Replica.LogStartOffset(), p.Replica.LogEndOffset()
	stored, after := int64(end-start), p.holdsAfter(&q.ChangeRisks)
	tooLargeBelow := start
	if q.Has(mail.RiskSize) {
		tooLargeBelow = p.startWithin(q.RetentionBytes)
	}
	deletedBelow := max(start, min(tooOldBelow, after.age), min(tooLargeBelow, after.size))
	h[mail.DeletedMessages] = int64(deletedBelow-start) + p.deletedAfterHold(deletedBelow, max(tooOldBelow, tooLargeBelow), after)

	// Retention can also protect messages without a queue group, such as those that wait for the first one.
	protectedFrom := min(p.JobHold(), p.SizeHold())
	jobs := int64(max(end-max(start, protectedFrom), 0))
	queues := existing[*queue.Partition](&p.partitionState)
	hasQueues := queues != nil && queues.Offsets.Table.Queues() > 0
	if hasQueues {
		jobs = queues.CountHarm(q, deletedBelow, &h)
	}
	if q.Has(mail.RiskUnprotected) && min(after.jobs, after.size) > protectedFrom {
		h[mail.UnprotectedJobs] = jobs
	}
	if q.Has(mail.RiskAge) && p.expiresSoonerByAge(&q.ChangeRisks) {
		h[mail.ExpiringMessages] = p.unreadFrom(max(start, tooOldBelow))
		if p.keepsDeadLetters() {
			h[mail.ExpiringDeadLetters] = p.deadLettersWaitingFrom(max(start, tooOldBelow))
		}
		if hasQueues && after.age == segment.NoHold {
			h[mail.ExpiringJobs] = jobs - h[mail.DeletedJobs]
		}
	}
	if q.Has(mail.RiskTTL) {
		h[mail.ExpiringJobs] = jobs
		if c := &p.Topic.Config; q.TTL < c.RetentionTime || c.Cleanup == core.CleanupCompact {
			h[mail.ExpiringMessages] = stored
		}
	}
	if q.Has(mail.RiskDropExpired) && (q.TTL != core.DurationUnlimited || p.AttributesEnd > start) {
		h[mail.DroppedExpiredJobs] = jobs
	}
	if q.Has(mail.RiskCompaction) {
		h[mail.CompactedMessages] = stored
	}
	if q.Has(mail.RiskMovedKeys) {
		if offsets := existing[*progress.Log](&p.partitionState); offsets != nil {
			h[mail.OvertakenMessages] = offsets.LargestConsumerLag()
		}
		if q.Cleanup.Compacts() {
			h[mail.StrandedMessages] = stored
		}
		p.ids.Expire()
		h[mail.ForgottenIDs] = int64(p.ids.Len())
	}
	return h
}

// expiresSoonerByAge reports whether the new retention.ms shortens the life of messages.
func (p *partition) expiresSoonerByAge(after *mail.ChangeRisks) bool {
	before := &p.Topic.Config
	lower := after.RetentionTime < before.RetentionTime || before.Cleanup == core.CleanupCompact
	return lower && after.RetentionTime < after.TTL
}

// unreadFrom counts the messages at or after an offset that a consumer group has yet to read.
func (p *partition) unreadFrom(offset core.Offset) int64 {
	offsets := existing[*progress.Log](&p.partitionState)
	if offsets == nil {
		return 0
	}
	return min(offsets.LargestConsumerLag(), max(int64(p.HighWatermark()-offset), 0))
}

// deletedAfterHold counts the messages in [from, next) that retention deletes once a hold has ended. An unfinished job
// doesn't count, because it stays until it is finished, unless a consumer group has yet to read it.
func (p *partition) deletedAfterHold(from, next core.Offset, holds retentionHolds) int64 {
	if from >= next {
		return 0
	}
	held := int64(next - from)
	var jobs, unread int64
	if queues := existing[*queue.Partition](&p.partitionState); queues != nil && queues.Offsets.Table.Queues() > 0 {
		jobs = queues.UnfinishedIn(from, next)
	} else if holds.jobs <= from { // all messages wait for the first queue group
		jobs = held
	}
	if offsets := existing[*progress.Log](&p.partitionState); offsets != nil {
		unread = max(offsets.LargestConsumerLag()-max(int64(p.HighWatermark()-next), 0), 0)
	}
	return min(max(held-jobs, 0)+unread, held)
}

// deadLettersWaitingFrom counts the dead letters at or after an offset that have been neither replayed nor discarded.
func (p *partition) deadLettersWaitingFrom(offset core.Offset) (letters int64) {
	stored := proto.DeadLetterRange{BaseOffset: int64(offset), NextOffset: int64(p.Replica.LogEndOffset())}
	log := existing[*progress.Log](&p.partitionState)
	if log == nil { // nothing has been replayed or discarded
		return max(stored.NextOffset-stored.BaseOffset, 0)
	}
	for _, r := range log.Table.Marks().Waiting(stored) {
		letters += r.NextOffset - r.BaseOffset
	}
	return letters
}

// retentionHolds are the first offsets that retention must keep.
type retentionHolds struct{ age, size, jobs core.Offset }

// holdsAfter returns the holds that the partition would have after a change of its topic. It runs retention's own rules on the
// new settings, so the count can't disagree with them.
func (p *partition) holdsAfter(c *mail.ChangeRisks) retentionHolds {
	before, after := p.Topic, *p.Topic
	config := &after.Config
	config.RetentionTime, config.RetentionBytes = c.RetentionTime, c.RetentionBytes
	config.RetentionUnfinished, config.Cleanup = int(c.RetentionUnfinished), c.Cleanup
	config.Message.TTL, config.Message.Expired = c.TTL, c.Expired

	p.Topic = &after
	holds := retentionHolds{p.RetentionHold(), p.SizeHold(), p.JobHold()}
	p.Topic = before
	if !config.KeepsUnfinished() { // a failed job delays retention only until it has been copied
		holds.age = segment.NoHold
	}
	return holds
}

// startWithin estimates where the log would have to start to fit into a size. It goes by the average size of a message.
func (p *partition) startWithin(limit core.Size) core.Offset {
	start, end := p.Replica.LogStartOffset(), p.Replica.LogEndOffset()
	if p.Replica.TotalBytesFrom(start) <= int64(limit) { // this measure is quick, but includes offset commits
		return start
	}
	bytes := p.Replica.RecordBytesFrom(start)
	if bytes <= int64(limit) {
		return start
	}
	return start + core.Offset(math.Ceil(float64(end-start)*float64(bytes-int64(limit))/float64(bytes)))
}
