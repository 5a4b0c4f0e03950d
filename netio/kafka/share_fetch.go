package kafka

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// shareFetchRecordsMax limits the records in one response.
const shareFetchRecordsMax = 10_000

// shareFetch is the ShareFetch request being served. It applies the client's acknowledgments and
// adds new partitions to the session. It then offers its credit (the number of records that it can
// accept) to each shard in turn, until one has records. It responds only when the shards have used
// or returned all credit, so no record is leased to a client that is not fetching.
type shareFetch struct {
	*shareSession
	request  *kmsg.ShareFetchRequest
	deadline int64 // Reactor.Uptime
	results  map[shareKey]*shareResult
	order    []shareKey
	hints    hintWriter
}

type shareKey struct {
	topic  core.TopicID
	number int32
}

type shareResult struct {
	kmsg.ShareFetchResponseTopicPartition
	next int64 // the offset after its batches
}

var _ call = (*shareFetch)(nil)

func (s *session) shareFetch(m *kmsg.ShareFetchRequest) {
	h, failed := s.shareSessionFor(textOf(m.GroupID), textOf(m.MemberID), m.ShareSessionEpoch)
	if h == nil {
		s.respond(&kmsg.ShareFetchResponse{ErrorCode: int16(failed)})
		return
	}
	f := &shareFetch{shareSession: h, request: m, hints: hintWriter{session: s}, results: make(map[shareKey]*shareResult),
		deadline: s.reactor.Uptime() + min(int64(m.MaxWaitMillis)*1e6,
			s.reactor.settings.FetchWaitMax)}
	p := &plan{session: s}
	for _, t := range m.Topics {
		topic := s.topicByID(t.TopicID, proto.RightConsume)
		for _, requested := range t.Partitions {
			r := f.result(t.TopicID, requested.Partition)
			if part, e := h.partOf(topic, requested.Partition); e == netio.ErrOverloaded {
				// A client lists a partition only once in a session, so it needs a new session to try again.
				h.close()
				s.respond(&kmsg.ShareFetchResponse{ErrorCode: int16(codeShareSessionNotFound)})
				return
			} else if part == nil {
				f.reject(t.TopicID, requested.Partition, e)
			} else if part.wanted = true; e != nil {
				h.fail(part, e)
			} else {
				h.notePending(part)
			}
			h.acknowledge(p, t.TopicID, requested.Partition, requested.AcknowledgementBatches,
				func(e *proto.Error) {
					r.AcknowledgeErrorCode, r.AcknowledgeErrorMessage = shareCodeOf(e)
				})
		}
	}
	for _, t := range m.ForgottenTopicsData {
		for _, number := range t.Partitions {
			if h.rejected == (shareKey{t.TopicID, number}) {
				h.rejected = shareKey{}
			}
			if part := h.byKey[shareKey{t.TopicID, number}]; part != nil {
				if h.forget(part); part.moved {
					h.releaseMoved(part)
				}
			}
		}
	}
	h.noteRouting()
	if f.fetches() && h.needsLeases() {
		p.shareGroup(proto.RightJoin, &mail.ShareGroup{Group: h.group, Member: h.member,
			Settings: shareUnchanged},
			f.handleMembership)
	}
	p.next(func() {
		h.wants, s.call = h.ready, f
		h.interrupted = h.interrupted || slices.ContainsFunc(h.pending, h.mustRedirect)
		if f.fetches() && len(h.deliveries) == 0 {
			f.lend()
		}
		f.resume()
	})
}

// needsLeases reports whether a partition must be added to the subscription. It rejects those that this node may have
// lost while it is cut off, because the question to the group's coordinator would only delay that error.
func (h *shareSession) needsLeases() (needs bool) {
	if len(h.session.reactor.Silent()) == 0 {
		return slices.ContainsFunc(h.pending, (*sharePart).unleased)
	}
	for _, part := range h.pending {
		switch {
		case !part.unleased():
		case h.mayBeDeposed(part):
			h.fail(part, errCutOff)
		default:
			needs = true
		}
	}
	return needs
}

// fetches reports whether the request asks for records, rather than only acknowledging.
func (f *shareFetch) fetches() bool {
	return f.request.ShareSessionEpoch != shareEpochClose && !f.request.IsRenewAck &&
		f.request.MaxRecords > 0 && f.request.MaxBytes > 0
}

// handleMembership handles the coordinator's response on whether the client is a group member. If
// it is, the session subscribes to the requested partitions. Other clients get no records until a
// heartbeat has made them members.
func (f *shareFetch) handleMembership(a *mail.Response, e *proto.Error) {
	if e != nil {
		return
	}
	f.groupState, f.bytesMax = *a.Body.(*mail.ShareGroup), f.session.responseBytes(f.request.MaxBytes)
	for _, part := range f.pending {
		if part.unleased() && f.groupState.Epoch >= 0 {
			f.lease(part, -1)
		}
	}
}

func (f *shareFetch) result(topic core.TopicID, number int32) *shareResult {
	index := shareKey{topic, number}
	if f.results[index] == nil {
		r := &shareResult{}
		r.Partition, r.Records, r.CurrentLeader.LeaderID, r.CurrentLeader.LeaderEpoch = number,
			[]byte{}, -1, -1
		f.results[index], f.order = r, append(f.order, index)
	}
	return f.results[index]
}

// reject sets a partition's error, and names the leader if the error does.
func (f *shareFetch) reject(topic core.TopicID, number int32, e *proto.Error) {
	f.session.readFailed(topicRef{id: topic}, e)
	f.rejected = shareKey{topic, number}
	r := f.result(topic, number)
	r.ErrorCode, r.ErrorMessage = shareCodeOf(e)
	if hint := hintOf(e); hint.node != 0 && f.hints.addEndpoint(hint.node) {
		r.CurrentLeader.LeaderID, r.CurrentLeader.LeaderEpoch = hint.node, hint.epoch
	}
}

// lend allows the next shard that may have records to deliver as many as the request can accept.
func (f *shareFetch) lend() {
	if f.wants == 0 || f.lent != 0 {
		return
	}
	records := f.affordable(int(min(f.request.MaxRecords, shareFetchRecordsMax)))
	for records > 0 && f.lent == 0 {
		f.creditShard = core.ShardID((int(f.creditShard) + 1) % f.session.reactor.Shards())
		if f.wants&(1<<f.creditShard) != 0 {
			f.wants &^= 1 << f.creditShard
			f.lent, f.recalling = uint32(records), false
			f.submit(f.creditShard, mail.Request{Kind: mail.RequestLeaseCredit, Records: f.lent})
		}
	}
}

func (f *shareFetch) resume() {
	s := f.session
	late := s.reactor.Uptime() - f.deadline
	done := !f.fetches() || late >= 0 || len(f.deliveries) > 0 || f.interrupted || s.reactor.Phase() != netio.Serving
	if !done {
		f.lend()
	}
	switch {
	case done && f.lent == 0:
		s.call = nil
		s.respond(f.finish())
	case late > s.reactor.settings.RequestTimeout: // the disk or the quorum is not responding
		f.close()
		s.call = nil
		s.respond(&kmsg.ShareFetchResponse{ErrorCode: int16(codeShareSessionNotFound)})
	case f.lent > 0 && !f.recalling && (done || f.wants&^(1<<f.creditShard) != 0):
		f.recalling = true
		f.submit(f.creditShard, mail.Request{Kind: mail.RequestLeaseRecall})
	}
}

func (f *shareFetch) finish() kmsg.Response {
	f.pending = core.ShrinkSmallSlice(slices.DeleteFunc(f.pending, func(part *sharePart) bool {
		if part.err != nil && !f.awaitsAcks(part) {
			f.reject(part.topic.ID, part.number, part.err)
			part.err, part.redirected = nil, part.moved
		}
		part.pending = part.err != nil || part.unleased()
		return !part.pending
	}))
	f.interrupted = false
	limit, bytes := f.session.responseBytes(f.request.MaxBytes), 0
	f.deliveries = slices.DeleteFunc(f.deliveries, func(d delivery) bool {
		fits := bytes == 0 || bytes+d.batches.Bytes <= limit
		switch {
		case !d.part.wanted:
			f.release(d.part, d.ranges)
		case !f.fetches() || !fits || !f.add(d):
			return false
		default:
			bytes += d.batches.Bytes
		}
		f.session.reactor.Return(d.shard, d.batches)
		return true
	})
	response := &kmsg.ShareFetchResponse{AcquisitionLockTimeoutMillis: f.lockMillis}
	for _, b := range f.hints.endpoints {
		response.NodeEndpoints = append(response.NodeEndpoints,
			kmsg.ShareFetchResponseNodeEndpoint{NodeID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack})
	}
	slices.SortStableFunc(f.order, func(a, b shareKey) int {
		return slices.Compare(a.topic[:], b.topic[:])
	})
	for i, index := range f.order {
		if i == 0 || f.order[i-1].topic != index.topic {
			response.Topics = append(response.Topics,
				kmsg.ShareFetchResponseTopic{TopicID: index.topic})
		}
		t := &response.Topics[len(response.Topics)-1]
		t.Partitions = append(t.Partitions, f.results[index].ShareFetchResponseTopicPartition)
	}
	if f.request.ShareSessionEpoch == shareEpochClose {
		f.close()
	}
	return response
}

// add adds a delivery to the response. It returns false if the delivery must wait for the next
// response, because a partition's batches must be in ascending order.
func (f *shareFetch) add(d delivery) bool {
	r := f.result(d.part.topic.ID, d.part.number)
	if r.ErrorCode != 0 || d.ranges[0].BaseOffset < r.next {
		return false
	}
	if f.session.conn.HasFailedReads() {
		f.session.conn.ReadResumed(d.part.topic.ID, "")
	}
	f.session.conn.ChargeFetch(d.batches.Bytes)
	begin := len(r.Records)
	for _, slice := range d.batches.Slices {
		r.Records = append(r.Records, slice...)
	}
	for rest := r.Records[begin:]; len(rest) > 0; {
		batch, after, err := proto.NextBatch(rest)
		core.Assert(err == nil, "shards deliver whole batches")
		r.next, rest = batch.NextOffset(), after
	}
	for _, leased := range d.ranges {
		r.AcquiredRecords = append(r.AcquiredRecords,
			kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
				FirstOffset: leased.BaseOffset, LastOffset: leased.NextOffset - 1,
				DeliveryCount: int16(min(leased.Attempt, math.MaxInt16))})
	}
	f.noteAttempts(d.part, d.ranges)
	return true
}

// These methods do nothing, because the share session receives the shards' responses and owns all
// resources.
func (f *shareFetch) handleResponse(core.ShardID, int, *mail.Response) {}
func (f *shareFetch) drop()                                            {}
