package kafka

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// shareIDBit marks the requests of a share session's lease subscription.
	shareIDBit = uint64(1) << 63

	// Epochs with which a request opens and closes its share session.
	shareEpochOpen  = 0
	shareEpochClose = -1

	// shareRecordsMax limits a session's unacknowledged records. Above it, the session is closed
	// and the client opens a new one.
	shareRecordsMax = 100_000
	// shareRecordsMin is how many unacknowledged records a session can have before a shortage of memory
	// limits it to one for each fetch.
	shareRecordsMin = 32

	// These estimate the memory of a session's partition, and of an entry in its attempts.
	sharePartBytes   = 448
	shareRecordBytes = 40
)

// shareSession is a share consumer's session. It is one lease subscription (mail.Lease), and ends
// with its connection, as in Kafka. Its unacknowledged records then go to other members.
//
// Invariants: shards have credit only while a ShareFetch is waiting. Every partition that has an error,
// or is wanted but not leasing, is in pending, so a fetch doesn't look at the others.
type shareSession struct {
	session       *session
	id            uint64 // of the subscription
	group, member string
	epoch         int32 // of the next request
	requests      uint64

	parts      []*sharePart
	pending    []*sharePart
	byID       map[core.PartitionID]*sharePart
	byKey      map[shareKey]*sharePart
	groupState mail.ShareGroup // the coordinator's last response
	deliveries []delivery      // leased, and not sent yet
	records    int             // total entries in the parts' attempts
	reserved   int             // bytes in session.kept
	lockMillis int32           // of the last delivery
	bytesMax   int             // response limit when partitions were last added

	shards      uint64       // one bit per shard that was asked to lease
	ready       uint64       // shards that are leasing; others would drop credit
	wants       uint64       // ready shards that may have records
	recalling   bool         // creditShard has yet to respond to a recall
	creditShard core.ShardID // the current or last holder of the credit
	lent        uint32

	interrupted bool // a partition has moved, so the fetch must not wait for records

	rejected shareKey // the last partition that got an error, until the client removes it from the session
}

// sharePart is one partition of a session.
type sharePart struct {
	topic        *core.Topic
	number       int32
	wanted       bool             // not removed by the request's forgotten topics
	leasing      bool             // it is in the subscription, or about to be
	pending      bool             // in shareSession.pending
	err          *proto.Error     // not yet reported to the client
	attempts     map[int64]uint32 // by offset, for sent records; needed to settle them
	capacity     int              // the entries of attempts that memory is reserved for
	peak         int              // the most entries since the last trim
	acknowledged uint64           // the last request that acknowledged records here
	leasedUntil  int64            // when the last of the sent records' leases ends; Reactor.Uptime
	movedUntil   int64            // when the last lease of an earlier leader epoch ends; Reactor.Uptime
	moved        bool             // another node leads it
	redirected   bool             // the client has been told so
}

func (p *sharePart) id() core.PartitionID { return p.topic.Partitions[p.number].ID }

// unleased reports whether the partition still needs to be added to the subscription.
func (p *sharePart) unleased() bool { return p.wanted && !p.leasing }

// notePending is called when a partition may have an error, or need to be added to the subscription.
func (h *shareSession) notePending(p *sharePart) {
	if !p.pending {
		p.pending, h.pending = true, append(h.pending, p)
	}
}

// delivery holds records leased by a shard. Its ranges are valid until the batches are returned.
type delivery struct {
	shard   core.ShardID
	part    *sharePart
	ranges  []proto.LeasedRange
	batches *mail.Batches
	since   int64 // Reactor.Uptime
}

// shareSessionFor finds or opens the session of a request.
func (s *session) shareSessionFor(group, member string, epoch int32) (*shareSession, code) {
	if core.GroupNameProblem(group) != "" || core.GroupNameProblem(member) != "" {
		return nil, codeInvalidRequest
	}
	if s.allowGroup(group, proto.RightJoin) != nil {
		return nil, codeGroupNotAllowed
	}
	if epoch == shareEpochOpen || s.share != nil && s.share.records > shareRecordsMax {
		s.share.close()
	}
	if epoch == shareEpochOpen {
		s.shares++
		s.share = &shareSession{session: s, id: shareIDBit | s.shares, group: group, member: member,
			byID: make(map[core.PartitionID]*sharePart), byKey: make(map[shareKey]*sharePart)}
	}
	switch h := s.share; {
	case h == nil || h.group != group || h.member != member:
		return nil, codeShareSessionNotFound
	case epoch != h.epoch && epoch != shareEpochClose:
		return nil, codeInvalidShareEpoch
	}
	s.share.epoch = max(1, epoch+1)
	s.share.requests++
	return s.share, codeNone
}

// part finds or adds a partition.
func (h *shareSession) part(id core.TopicID, number int32) (*sharePart, *proto.Error) {
	return h.partOf(h.session.topicByID(id, proto.RightConsume), number)
}

// partOf is like part, for a topic that has already been looked up.
func (h *shareSession) partOf(topic authorizedTopic, number int32) (*sharePart, *proto.Error) {
	partition, e := h.session.partition(topic, number)
	switch {
	case partition != nil && h.byID[partition.ID] != nil:
		return h.byID[partition.ID], e
	case e != nil:
		return nil, e
	}
	// An empty pool doesn't reject a partition, because that costs the client its session and its leases.
	s, budget := h.session, &h.session.reactor.Memory.Subscriptions
	if !s.keep(sharePartBytes) {
		if budget.Used() >= budget.Max {
			return nil, netio.ErrOverloaded
		}
		budget.Charge(&s.kept, s.conn.MemoryPrincipal(), sharePartBytes)
	}
	h.reserved += sharePartBytes
	p := &sharePart{topic: topic.Topic, number: number}
	h.parts, h.byID[partition.ID], h.byKey[shareKey{topic.ID, number}] = append(h.parts, p), p, p
	return p, nil
}

// affordable lowers a number of records to lease if there is no memory to remember their attempts. It always
// allows one, because the attempts of a partition that has moved away are never acknowledged.
func (h *shareSession) affordable(records int) int {
	s, essential := h.session, max(1, shareRecordsMin-h.records)
	if records <= essential || s.reactor.Memory.Subscriptions.Fits(s.conn.MemoryPrincipal(), records*shareRecordBytes) {
		return records
	}
	return essential
}

// noteAttempts stores the attempts of records that are being sent, and counts their memory.
func (h *shareSession) noteAttempts(p *sharePart, ranges []proto.LeasedRange) {
	if p.attempts == nil {
		p.attempts = make(map[int64]uint32)
	}
	h.records -= len(p.attempts)
	for _, leased := range ranges {
		for offset := leased.BaseOffset; offset < leased.NextOffset; offset++ {
			p.attempts[offset] = leased.Attempt
		}
	}
	h.records += len(p.attempts)
	h.noteLease(p)
	if p.peak = max(p.peak, len(p.attempts)); p.peak > p.capacity {
		s, bytes := h.session, (p.peak-p.capacity)*shareRecordBytes
		s.reactor.Memory.Subscriptions.Charge(&s.kept, s.conn.MemoryPrincipal(), bytes)
		p.capacity, h.reserved = p.peak, h.reserved+bytes
	}
}

// trim shrinks the attempts that have been mostly empty since the previous call; h may be nil.
func (h *shareSession) trim() {
	if h == nil {
		return
	}
	for _, p := range h.parts {
		if p.capacity > 0 && p.peak <= p.capacity/4 {
			bytes := (p.capacity - len(p.attempts)) * shareRecordBytes
			h.session.releaseKept(bytes)
			p.attempts, p.capacity, h.reserved = core.CompactMap(p.attempts), len(p.attempts), h.reserved-bytes
		}
		p.peak = len(p.attempts)
	}
}

// returnDeliveries releases the records that have waited too long for a fetch while their shard is short of
// memory; h may be nil.
func (h *shareSession) returnDeliveries() {
	if h == nil {
		return
	}
	r := h.session.reactor
	h.deliveries = slices.DeleteFunc(h.deliveries, func(d delivery) bool {
		if !r.MustReturn(d.shard, d.since) {
			return false
		}
		h.release(d.part, d.ranges)
		r.Return(d.shard, d.batches)
		return true
	})
}

// forget removes a partition. Its records that were already sent can still be acknowledged.
func (h *shareSession) forget(p *sharePart) {
	if p.leasing {
		h.submit(h.session.reactor.Shard(p.id()),
			mail.Request{Kind: mail.RequestUnlease, Partition: p.id()})
	}
	p.wanted, p.leasing, p.err = false, false, nil
}

// release gives back records that the client will never acknowledge. Otherwise they would wait for their
// lease to expire.
func (h *shareSession) release(p *sharePart, ranges []proto.LeasedRange) {
	var released []proto.SettledRange
	for _, r := range ranges {
		released = append(released, proto.SettledRange{BaseOffset: r.BaseOffset,
			NextOffset: r.NextOffset, Attempt: r.Attempt, Outcome: proto.SettlementRelease})
	}
	h.settleUnawaited(p, released)
}

// settleUnawaited sends outcomes to a partition's shard, and doesn't wait for the result.
func (h *shareSession) settleUnawaited(p *sharePart, ranges []proto.SettledRange) {
	settle := &mail.Settle{Group: h.group, Member: h.member, Ranges: ranges, Forward: true}
	// No session has this ID, so the response is dropped.
	r := h.session.reactor
	h.session.conn.Submit(r.Shard(p.id()), &mail.Request{Kind: mail.RequestSettle, ID: shareIDBit, Partition: p.id(),
		LeaderEpoch: -1, Received: r.Now(), Wait: r.settings.RequestTimeout, Body: settle})
}

// lease adds a partition to the subscription. A group with no offset there begins at start.
func (h *shareSession) lease(p *sharePart, start int64) {
	shard := h.session.reactor.Shard(p.id())
	p.leasing = true
	h.shards |= 1 << shard
	h.submit(shard, mail.Request{Kind: mail.RequestLease, Partition: p.id(),
		Body: &mail.Lease{Group: h.group, Member: h.member, Owner: h.groupState.Epoch,
			Start: core.Offset(start), BytesMax: uint32(h.bytesMax), Share: true,
			TimeoutMillis: uint32(max(h.groupState.Settings.LeaseMillis, 0))}})
}

func (h *shareSession) submit(shard core.ShardID, q mail.Request) {
	r := h.session.reactor
	q.ID, q.LeaderEpoch, q.Received, q.Wait = h.id, -1, r.Now(), r.settings.RequestTimeout
	h.session.conn.Submit(shard, &q)
}

// shareResponse handles a shard's response to a lease subscription.
func (s *session) shareResponse(shard core.ShardID, a *mail.Response) {
	h := s.share
	if h == nil || h.id != a.ID {
		s.reactor.Return(shard, a.Batches)
		return
	}
	if a.More {
		h.wants |= 1 << shard
	}
	switch p := h.byID[a.Partition]; {
	case a.Kind == mail.ResponseLeaseCredit:
		h.recalling = h.recalling && !a.Recalled
		if h.lent -= a.Records; a.Recalled && h.lent > 0 {
			return // records are on their way
		}
	case a.Kind == mail.ResponseLeased && a.Err == nil:
		leased := a.Body.(*mail.Leased)
		h.lent -= leased.Records
		h.lockMillis = int32(leased.TimeoutMillis)
		h.deliveries = append(h.deliveries, delivery{shard, p, leased.Ranges, a.Batches, s.reactor.Uptime()})
	case !p.wanted:
	case a.Err == nil:
		h.ready |= 1 << shard
		if p.moved {
			h.noteReturn(p)
		}
		p.err, p.moved, p.redirected = nil, false, false
	case a.Kind == mail.ResponseLeased && core.NodeID(hintOf(a.Err).node) == s.reactor.settings.NodeID:
		h.noteReturn(p)
		h.lease(p, -1) // this node leads the next epoch too
	case a.Err.Offsets != nil && h.groupState.Settings.Earliest > 0:
		h.lease(p, a.Err.Offsets.Earliest)
	case a.Err.Offsets != nil:
		h.lease(p, a.Err.Offsets.Latest)
	default:
		h.forget(p) // a lease that has timed out may still be there
		p.wanted = true
		h.fail(p, a.Err)
	}
	s.Resume()
}

// PartitionMoved implements netio.ShardBound. The share session must end on the new shard too.
func (s *session) PartitionMoved(id core.PartitionID, _, to core.ShardID) {
	if h := s.share; h != nil && h.byID[id] != nil {
		h.shards |= 1 << to
	}
}

// StillSubscribed implements netio.ShardBound. Kafka clients have no subscriptions of that kind.
func (s *session) StillSubscribed(*mail.Request) bool { return false }

// close ends the session; h may be nil.
func (h *shareSession) close() {
	if h == nil {
		return
	}
	for _, d := range h.deliveries {
		if h.handedOver(d.part) {
			h.release(d.part, d.ranges)
		}
		h.session.reactor.Return(d.shard, d.batches)
	}
	for _, p := range h.parts {
		h.releaseMoved(p)
	}
	for shard := range h.session.reactor.Shards() {
		if h.shards&(1<<shard) != 0 {
			h.submit(core.ShardID(shard), mail.Request{Kind: mail.RequestUnlease})
		}
	}
	h.session.releaseKept(h.reserved)
	h.session.share, h.reserved = nil, 0
}

// shareCodeOf maps a partition's error for a share consumer, which retries only a few codes.
func shareCodeOf(e *proto.Error) (int16, *string) {
	switch {
	case e == nil:
	case e.Code == proto.CodeUnknownTopic:
		return int16(codeUnknownTopicID), &e.Text
	case e.Code.Retriable(), e.Code == proto.CodeStaleEpoch, e.Code == proto.CodeUnknownGroup:
		return int16(codeNotLeader), &e.Text
	}
	return errorOf(e)
}
