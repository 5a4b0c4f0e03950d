package archive

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// replayKeyCheck is a task that keeps a replayed batch from replacing a newer value or an unfinished job in a
// compacted topic (ADR 21).
type replayKeyCheck struct {
	keyScan
	replay   mail.Replay
	claims   []keyClaim
	from     core.Offset
	deadline int64 // monotonic; it is before the default timeout of the replay's transaction
}

// keyClaim is a replayed message, which would become its key's value.
type keyClaim struct {
	key uint64
	keyValue
}

// CheckReplayKeys reads the log from an offset to check a replayed batch. If done gets no error, it must append the
// batch before it returns, so that no producer comes first.
func (a *Archiver) CheckReplayKeys(batch proto.Batch, replay mail.Replay, from core.Offset, done func(*proto.Error)) {
	p := a.partition
	c := &replayKeyCheck{replay: replay, from: max(from, p.Replica.LogStartOffset()), deadline: p.Shard.Now + int64(callTimeout)}
	c.init(a, c)
	c.next = c.from
	records := &p.Shard.Records
	err := records.Reset(batch, core.DecompressedBytesMax)
	for err == nil && records.Next() {
		r := records.Record()
		if claim := (keyClaim{fieldHash(r.Key), valueOf(batch, r)}); replay.Marked || claim.source == valueReplayed {
			c.claims, c.values[claim.key] = append(c.claims, claim), keyValue{}
		}
	}
	if err != nil {
		done(proto.AsError(err))
		return
	}
	a.heldReplays++
	a.add(nil, c.begin, func(err *proto.Error) {
		a.heldReplays--
		done(err)
	})
}

// HoldsReplays reports whether any batch is waiting for CheckReplayKeys.
func (a *Archiver) HoldsReplays() bool { return a.heldReplays > 0 }

func (c *replayKeyCheck) overdue() *proto.Error {
	switch p := c.partition; {
	case p.Shard.Now <= c.deadline:
		return nil
	case c.from < c.next && c.next < c.target: // another attempt would get no further
		return proto.CodeInvalidRequest.Errorf("the replay was rejected, because partition %d of the compacted topic %s is too large to check for newer values within %v: use pulsectl dlq replay with the consume permission on that topic and the see permission on its queue groups",
			p.Number, p.Topic.Name, callTimeout)
	default:
		return proto.CodePartitionUnavailable.Errorf("partition %d of the compacted topic %s is too busy to check a replay for newer values: try again, or pause its producers",
			p.Number, p.Topic.Name)
	}
}

func (c *replayKeyCheck) caughtUp() {
	var err *proto.Error
	for i := 0; i < len(c.claims) && err == nil; i++ {
		claim := &c.claims[i]
		err = c.check(c.values[claim.key], claim.keyValue)
		claim.offset = int64(c.next) + int64(i)
		c.values[claim.key] = claim.keyValue
	}
	c.archiver.finish(err)
}

// check returns an error if a replayed message must not replace a key's newest value.
func (c *replayKeyCheck) check(old, next keyValue) *proto.Error {
	if old.source == valueNone {
		return nil
	}
	p := c.partition
	// One transaction may replay several jobs with the same key, in their order.
	own := old.producer == next.producer && old.offset >= int64(p.StableOffset()) && old.timestamp <= next.timestamp
	// In the job's own topic, any ordinary message that has outlived the job is newer. A message that names no group
	// may come from another topic.
	older := own || old.timestamp < next.timestamp && (old.source == valueReplayed || next.group == 0)
	clientChecked := old.offset < int64(c.replay.KeysFrom)
	if old.hash != next.hash && !older && !clientChecked {
		return proto.CodeInvalidRequest.Errorf("the replay was rejected, because it would replace a newer value at offset %d in partition %d of the compacted topic %s: discard the dead letter, or replay it to another topic",
			old.offset, p.Number, p.Topic.Name)
	}
	displaced := c.archiver.findGroup(func(q Group) bool {
		// The client also checks the group that a message names, even if it may not see that group.
		if clientChecked && (!c.replay.Hides(q.Name()) || next.group != 0 && next.isFor(q)) {
			return false
		}
		getsCopy := (own || old.hash == next.hash) && next.isFor(q)
		return old.isFor(q) && q.MayNeed(old.offset) && !getsCopy
	})
	if displaced == nil {
		return nil
	}
	group := "a group that you may not see"
	if name := displaced.Name(); !c.replay.Hides(name) {
		group = "group " + core.Quote(name)
	}
	return proto.CodeInvalidRequest.Errorf("the replay was rejected, because it would replace the unfinished job at offset %d in partition %d of the compacted topic %s: try again when %s has finished that job",
		old.offset, p.Number, p.Topic.Name, group)
}

// isFor reports whether a group may run the message.
func (v keyValue) isFor(q Group) bool {
	return v.group == 0 || v.group == window.KeyHash([]byte(q.Name()))
}
