package group

import (
	"cmp"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Kafka clients send offsets to the coordinator, which forwards them to the partition leaders
// (shard/progress/offset_message.go). A Kafka commit may move the offset backward, so each commit is
// stored as a seek with its own epoch. The epoch ensures that a duplicate or late request has no effect.
// See docs/adr/0017-consumer-groups.md.

const (
	// commitEpochsReserved is how many commit epochs one write of the group's record reserves.
	commitEpochsReserved = 1024

	// offsetRPCsMax limits how many partitions one request queries at a time.
	offsetRPCsMax = 256

	// offsetsTimeout is how long to wait for partitions. The request blocks later heartbeats on its
	// connection, so this is shorter than a session timeout.
	offsetsTimeout = 5 * time.Second
)

// offsets handles OffsetFetch, OffsetCommit, OffsetDelete and their share group equivalents.
func (c *Coordinator) offsets(r *mail.Request, b *mail.GroupOffsets,
	command *mail.GroupCommand) (err *proto.Error) {
	name := command.Kafka.Group
	if b.Op == mail.OffsetsFetch || b.Op == mail.OffsetsFetchAll {
		c.fetchOffsets(r, name, b)
		return nil
	}
	var transaction *transactionalCommit
	if b.Transaction != nil {
		if transaction, err = c.newTransactionalCommit(b.Transaction.ID); err != nil {
			return err
		}
	}
	kind := Stream
	if b.Op == mail.OffsetsSeekQueue || b.Op == mail.OffsetsDeleteQueue {
		kind = Queue
	}
	var e *groupState
	if b.Op == mail.OffsetsCommit && b.Generation < 0 || b.Op == mail.OffsetsSeekQueue {
		e, err = c.getOrCreate(name, kind)
	} else {
		e, err = c.existing(name)
	}
	switch {
	case err != nil:
		return err
	case e.Kind != kind:
		return otherProtocol(e)
	case b.Op == mail.OffsetsCommit:
		if e.record == nil && !e.dirty {
			e.classic = &classic{} // no protocol type, which tools call a simple group
		}
		e.checkCommit(b)
	case kind == Queue && len(e.Members) > 0, kind == Stream && !e.checkDelete(b):
		return notEmpty(e)
	}
	e.startIndex()
	e.useTopicsOf(b.Offsets)
	if transaction != nil {
		transaction.start(e, r, b)
	} else {
		e.writeOffsets(r, b)
	}
	return nil
}

// NeedsConfirmation reports whether a request is a fetch of offsets that a deposed coordinator could
// get wrong. It could report no offsets for a group or topic that it does not know, miss a deferred
// commit, or claim a partition under an old epoch (mixed_group.go). It could also describe a topic as unused.
func (c *Coordinator) NeedsConfirmation(r *mail.Request) bool {
	command := r.Body.(*mail.GroupCommand).Kafka
	if command == nil {
		describe, ok := r.Body.(*mail.GroupCommand).Message.(*proto.DescribeGroupRequest)
		return ok && len(describe.CheckTopics) > 0
	}
	b, ok := command.Request.(*mail.GroupOffsets)
	e := c.ByName[command.Group]
	return ok && (b.Op == mail.OffsetsFetch || b.Op == mail.OffsetsFetchAll) &&
		(e == nil || e.fetchesClaim || b.Op == mail.OffsetsFetchAll || c.shard().IndexesOffsets() ||
			b.Stable && c.shard().transactionsInUse())
}

// commitEpoch returns an epoch higher than any that the group has issued. It may be used once the
// record is durable.
func (e *groupState) commitEpoch() int64 {
	if e.reserved.left == 0 || e.reserved.last != e.LastEpoch {
		e.LastEpoch, e.Dirty = e.LastEpoch+commitEpochsReserved, true
		e.reserved.last, e.reserved.left = e.LastEpoch, commitEpochsReserved
	}
	e.reserved.left--
	return e.LastEpoch - e.reserved.left
}

// checkCommit rejects the offsets that their sender may not commit.
func (e *groupState) checkCommit(b *mail.GroupOffsets) {
	var m *Member
	var epoch int64 // the epoch that a member sent, under the consumer protocol
	code, stale := kafkaNone, kafkaStaleMemberEpoch
	if b.Transaction != nil {
		stale = kafkaIllegalGeneration // producers do not know the other code
	}
	switch {
	case b.Generation < 0 && len(e.Members) == 0:
	case b.Generation < 0 && b.Transaction != nil && b.Member == "" && b.Instance == "":
		// The producer knows only the group's name.
	case e.classic != nil:
		m, code = e.classicMember(b.Member, b.Instance, b.Generation)
		if code == kafkaNone && e.classic.phase == classicSyncing && b.Transaction == nil {
			code = kafkaRebalanceInProgress
		}
	default:
		if m, code = e.kafkaMember(b.Member, b.Instance); code == kafkaNone {
			var ok bool
			if epoch, ok = e.resolveEpoch(m, b.Generation); !ok {
				code = stale
			}
		}
	}
	for i := range b.Offsets {
		o := &b.Offsets[i]
		o.RejectCode = cmp.Or(o.RejectCode, code)
		p := e.partition(topicPartition{o.Topic.ID, int32(o.Number)})
		switch {
		case code != kafkaNone:
		case p.Holder != nil && p.Holder != m && p.Holder.consumer == nil:
			// Kafka lets a member commit offsets for another member's partition. Reject that if the
			// holder is a native client, because the commit's new epoch would fence it.
			o.RejectCode = stale
		case b.Transaction != nil && epoch != 0 && p.movedSince(m, epoch):
			o.RejectCode = stale
		}
	}
}

// movedSince reports whether another member may have read the partition's offset since m was told
// the given epoch. Both members could then commit results for the same records.
func (p *Partition) movedSince(m *Member, epoch int64) bool {
	switch p.Holder {
	case m:
		return p.Epoch > epoch // m may have lost the partition and got it back
	case nil:
		return m.Version > epoch
	}
	return true
}

// checkDelete rejects the offsets of subscribed topics. It returns false if the subscriptions are
// unknown.
func (e *groupState) checkDelete(b *mail.GroupOffsets) bool {
	read, known := e.subscribed()
	for i := range b.Offsets {
		if read[b.Offsets[i].Topic.Name] {
			b.Offsets[i].RejectCode = kafkaSubscribedToTopic
		}
	}
	return known
}
