package group

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// offsetsProcedure is the purpose of an offsetsCall. There are five:
//
//	offsetFetch          OffsetFetch (offset_fetch.go)
//	offsetWrite          OffsetCommit, OffsetDelete and their share group equivalents (offset_write.go)
//	transactionalCommit  TxnOffsetCommit (kafka_transaction.go)
//	topicLeave           DELETE_OFFSETS (leave_topic.go)
//	indexRefresh         keeps the offsetIndex up to date, without a client (offset_index_refresh.go)
//
// Each embeds the call, whose own onResponse and onTimeout are the defaults.
type offsetsProcedure interface {
	// visit sends the request for an offset to its partition, or handles the offset without the partition.
	visit(o *mail.GroupOffset)
	// substitute uses the index in place of an unavailable partition. It returns false if the index can't serve.
	substitute(o *mail.GroupOffset) bool
	// onResponse is called once a partition's response is in q.offset.
	onResponse(q *offsetRPC, response *mail.Message)
	// onTimeout is called if some partitions or shards have not responded in time.
	onTimeout()
	// end is called when every offset has a result.
	end()
}

// offsetsCall visits the partitions of a group's offsets, a limited number at a time. Each connection's limit on
// requests in flight bounds the number of calls.
type offsetsCall struct {
	procedure offsetsProcedure
	shard     *Shard
	request   mail.Request // zero for an indexRefresh
	state     *groupState
	body      *mail.GroupOffsets
	rpcsMax   int

	timer       port.Timer
	rpcs        []*offsetRPC
	outstanding int // responses outstanding
	next        int // next index in body.Offsets to visit

	// These fields belong to findOffsets.
	view     core.View
	onFound  func()                    // nil unless shards are being queried
	coverage port.Coverage             // of their responses
	found    map[core.PartitionID]bool // the partitions that may have an offset; nil for all
}

// offsetRPC is one request of an offsetsCall. It goes to the partition that the offset field names,
// or to a whole shard if that field is nil.
type offsetRPC struct {
	port.RPC
	call    *offsetsCall
	offset  *mail.GroupOffset
	epoch   int64               // 0 for a read
	kind    progress.ChangeKind // of a write
	changes uint64              // offsetIndex.changes when it was sent
	done    bool
	mayCopy bool   // see progress.MayCopy
	report  string // a progress.StagedReport, if the response has one
}

// newCall returns the call for a procedure that serves a request.
func (e *groupState) newCall(p offsetsProcedure, r *mail.Request, body *mail.GroupOffsets) offsetsCall {
	return offsetsCall{procedure: p, shard: e.coordinator.shard(), request: *r, state: e, body: body, rpcsMax: offsetRPCsMax}
}

// findOffsets looks for the partitions in which the group may have an offset. The call runs onFound before it
// visits any offset.
func (c *offsetsCall) findOffsets(onFound func()) {
	// Leaders may have changed while the request waited, so its own view is not used. The
	// leaders, their shards and the epoch must all come from one view.
	c.view = c.shard.Ports.View()
	offline := false
	c.eachPartition(c.state.usedTopics, func(t *core.Topic, i int) { offline = offline || c.shard.offline(&t.Partitions[i]) })
	c.onFound, c.found = onFound, make(map[core.PartitionID]bool)
	if offline { // its shard would not respond
		c.assumeUsedTopics()
	} else {
		c.askShards()
	}
}

// assumeUsedTopics makes the call query every partition of the group's topics.
func (c *offsetsCall) assumeUsedTopics() {
	c.eachPartition(c.state.possibleTopics(), func(t *core.Topic, i int) { c.found[t.Partitions[i].ID] = true })
}

// askShards asks each shard in which of its partitions the group has an offset.
func (c *offsetsCall) askShards() {
	// Skip nodes that lead nothing. A node that is down soon loses its leaderships, and must
	// not be waited for.
	leads, used := make(map[core.NodeID]bool), c.state.usedTopics
	c.eachPartition(mail.TopicFilter{}, func(t *core.Topic, i int) {
		p := &t.Partitions[i]
		if leads[p.Leader] = true; c.index().deferred(p) != nil {
			c.found[p.ID] = true
		}
	})
	for _, to := range c.shard.shardsToAsk(c.view, used) {
		if leads[to.Node] {
			c.send(&offsetRPC{}, &mail.Message{Kind: mail.MessageListOffsets, To: to, Epoch: c.view.Epoch(), Body: used.Body()})
		}
	}
}

func (c *offsetsCall) eachPartition(topics mail.TopicFilter, visit func(t *core.Topic, number int)) {
	c.view.TopicsAfter("", func(t *core.Topic) bool {
		if !core.TopicReserved(t.Name) && topics.MayHave(t.Name) {
			for i := range t.Partitions {
				visit(t, i)
			}
		}
		return true
	})
}

// addFound adds the found partitions to those that the call visits.
func (c *offsetsCall) addFound() {
	c.eachPartition(mail.TopicFilter{}, func(t *core.Topic, i int) {
		if c.found[t.Partitions[i].ID] {
			c.body.Offsets = append(c.body.Offsets,
				mail.GroupOffset{Topic: t, Number: core.PartitionNumber(i), Offset: -1, LastEpoch: -1})
		}
	})
}

// advance visits the next offsets, and ends the procedure after the last response.
func (c *offsetsCall) advance() {
	m, b := c.shard, c.body
	if onFound := c.onFound; onFound != nil && c.outstanding == 0 {
		c.onFound = nil
		onFound()
	}
	for ; c.next < len(b.Offsets) && c.mayVisit(); c.next++ {
		if o := &b.Offsets[c.next]; o.RejectCode == kafkaNone {
			c.procedure.visit(o)
		}
	}
	if c.outstanding > 0 {
		c.armTimeout()
		return
	}
	m.Wheel.Disarm(&c.timer)
	c.procedure.end()
}

func (c *offsetsCall) mayVisit() bool {
	return c.outstanding == 0 || c.onFound == nil && c.outstanding < c.rpcsMax && c.shard.CanSendRPC()
}

func (c *offsetsCall) armTimeout() { c.shard.Wheel.Arm(&c.timer, c, c.shard.Now+int64(offsetsTimeout)) }

// read asks a partition for its offset.
func (c *offsetsCall) read(o *mail.GroupOffset) {
	c.send(&offsetRPC{offset: o}, &mail.Message{Kind: mail.MessageGetOffset})
}

// readStable asks a partition for its offset once no transaction can change it. The partition first raises its
// owner epoch to claimEpoch, unless that is 0.
func (c *offsetsCall) readStable(o *mail.GroupOffset, claimEpoch int64) {
	c.sendClaim(o, claimEpoch, nil)
}

// claim is like readStable, but the partition waits for a transaction only if it has to raise its owner epoch.
func (c *offsetsCall) claim(o *mail.GroupOffset, epoch int64) {
	c.sendClaim(o, epoch, []byte{progress.ClaimOnly})
}

func (c *offsetsCall) sendClaim(o *mail.GroupOffset, epoch int64, body []byte) {
	c.state.fenceEpoch = max(c.state.fenceEpoch, epoch) // the claim may overtake an earlier commit
	message := mail.Message{Kind: mail.MessageGetStableOffset, Body: body}
	message.SetOwnerEpoch(epoch)
	c.send(&offsetRPC{offset: o}, &message)
}

// write asks a partition to change its offset under an epoch.
func (c *offsetsCall) write(o *mail.GroupOffset, epoch int64, change progress.OffsetChange) {
	message := mail.Message{Kind: mail.MessageSetOffset, Body: change.Body()}
	message.SetOwnerEpoch(epoch)
	c.send(&offsetRPC{offset: o, epoch: epoch, kind: change.Kind}, &message)
}

func (c *offsetsCall) send(q *offsetRPC, message *mail.Message) {
	if x := c.index(); x != nil {
		q.changes = x.changes
	}
	if q.offset != nil {
		message.Partition = partitionOf(q.offset).ID
	}
	q.call, message.Group = c, c.state.Name
	c.rpcs = append(c.rpcs, q)
	c.outstanding++
	c.shard.SendRPC(&q.RPC, q, message)
}

// OnResponse handles the response of a partition or shard.
func (q *offsetRPC) OnResponse(response *mail.Message) {
	c, o := q.call, q.offset
	switch {
	case o == nil:
		c.coverage.Add(response)
		for ids := response.Body; len(ids) >= 8; ids = ids[8:] {
			c.found[core.PartitionID(binary.BigEndian.Uint64(ids))] = true
		}
	case response.Code != proto.CodeNone || q.epoch != 0:
		o.Code = response.Code
	default:
		o.Offset, o.LastEpoch, o.Metadata, o.Code = progress.ParseOffset(response.Body)
	}
	q.done, q.mayCopy = true, response.Records == progress.MayCopy
	if o != nil {
		c.procedure.onResponse(q, response)
	}
	if c.outstanding--; o == nil && c.outstanding == 0 && !c.coverage.Complete() {
		c.coverage = port.Coverage{}
		c.askShards()
	}
	c.advance()
}

func (c *offsetsCall) onResponse(q *offsetRPC, _ *mail.Message) { q.updateIndex() }

// Expire ends the wait for responses.
func (c *offsetsCall) Expire() {
	c.cancelRPCs()
	c.procedure.onTimeout()
}

// onTimeout treats the partitions that have not responded as offline. If the index can't replace one of them,
// the request fails with a timeout.
func (c *offsetsCall) onTimeout() {
	fails := func(q *offsetRPC) bool { return !q.done && !c.procedure.substitute(q.offset) }
	if c.onFound != nil {
		c.assumeUsedTopics()
	} else if slices.ContainsFunc(c.rpcs, fails) {
		c.shard.Reject(&c.request, port.ErrTimedOutRequest)
		return
	}
	c.rpcs, c.outstanding = nil, 0
	c.advance()
}

// onceIndexed calls respond once the group's index durably reflects the partitions' responses.
func (c *offsetsCall) onceIndexed(respond continuation) {
	switch e, p := c.state, c.state.coordinator.partition; {
	case p.Retired && c.shard.IndexesOffsets(): // the index lacks the responses
		c.shard.Reject(&c.request, p.RetiredErr)
	case e.index != nil:
		e.coordinator.reply(&c.request, e, respond, nil)
	default:
		respond()
	}
}

// respond returns the offsets and their results to a Kafka client.
func (c *offsetsCall) respond() { c.shard.Reply(&c.request, c.body) }

func (c *offsetsCall) cancelRPCs() {
	c.shard.Wheel.Disarm(&c.timer)
	for _, q := range c.rpcs {
		q.Cancel()
	}
}
