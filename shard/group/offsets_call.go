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

// offsetsCall queries the partitions for one request. Each connection's limit on requests in flight
// bounds the number of calls.
type offsetsCall struct {
	shard   *Shard
	request mail.Request
	group   string
	state   *groupState
	view    core.View // for calls that look for the partitions with an offset
	body    *mail.GroupOffsets
	epoch   int64 // epoch for writes; 0 for reads
	native  bool  // the request is a DELETE_OFFSETS

	background bool // the call is a refresh of the index, and has no request
	searching  bool // the refresh covers all partitions that may have an offset

	claimEpochs []int64              // for each of body.Offsets; nil unless a fetch claims partitions
	transaction *transactionalCommit // nil except for TxnOffsetCommit
	unstable    bool                 // a partition's wait for a stable offset has timed out

	timer       port.Timer
	rpcs        []*offsetRPC
	outstanding int                       // responses outstanding
	next        int                       // next index in body.Offsets to query
	listing     bool                      // shards are being queried
	coverage    port.Coverage             // of their responses
	found       map[core.PartitionID]bool // the partitions that may have an offset; nil for all
	queried     bool                      // the call only waits for the index to be durable
}

// offsetRPC is one request of an offsetsCall. It goes to the partition that the offset field names,
// or to a whole shard if that field is nil.
type offsetRPC struct {
	port.RPC
	call    *offsetsCall
	offset  *mail.GroupOffset
	epoch   int64  // 0 for a read
	changes uint64 // offsetIndex.changes when it was sent
	done    bool
	mayCopy bool   // see progress.MayCopy
	report  string // a progress.StagedReport, if the response has one
}

// proceed continues the call once the group's state is durable.
func (c *offsetsCall) proceed() {
	switch {
	case c.queried:
		c.finish()
		return
	case c.transaction != nil:
		c.transaction.begin()
		return
	case c.body.Op == mail.OffsetsFetchAll, c.body.Scan:
		c.findOffsets()
	}
	c.advance()
}

// findOffsets looks for the partitions in which the group may have an offset.
func (c *offsetsCall) findOffsets() {
	// Leaders may have changed while the request waited, so its own view is not used. The
	// leaders, their shards and the epoch must all come from one view.
	c.view = c.shard.Ports.View()
	offline := false
	c.eachPartition(c.state.usedTopics, func(t *core.Topic, i int) { offline = offline || c.shard.offline(&t.Partitions[i]) })
	c.listing, c.found = true, make(map[core.PartitionID]bool)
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
			c.send(nil, 0, &mail.Message{Kind: mail.MessageListOffsets, To: to, Epoch: c.view.Epoch(), Body: used.Body()})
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

// addFound adds the found partitions to those that the call reads. A refresh skips those in the index.
func (c *offsetsCall) addFound() {
	c.eachPartition(mail.TopicFilter{}, func(t *core.Topic, i int) {
		if id := t.Partitions[i].ID; c.found[id] && (!c.searching || c.state.index.entry(id) == nil) {
			c.body.Offsets = append(c.body.Offsets,
				mail.GroupOffset{Topic: t, Number: core.PartitionNumber(i), Offset: -1, LastEpoch: -1})
		}
	})
}

func (c *offsetsCall) send(o *mail.GroupOffset, epoch int64, message *mail.Message) {
	q := &offsetRPC{call: c, offset: o, epoch: epoch}
	if x := c.index(); x != nil {
		q.changes = x.changes
	}
	c.rpcs, message.Group = append(c.rpcs, q), c.group
	c.outstanding++
	c.shard.SendRPC(&q.RPC, q, message)
}

// advance queries the next partitions, and responds after the last.
func (c *offsetsCall) advance() {
	m, b, e := c.shard, c.body, c.state
	if c.listing && c.outstanding == 0 {
		c.listing = false
		if c.searching || b.Op == mail.OffsetsFetchAll {
			c.addFound()
		}
	}
	limit := offsetRPCsMax
	if c.background {
		limit = refreshRPCsMax
	}
	for ; c.next < len(b.Offsets) && (c.outstanding == 0 ||
		!c.listing && c.outstanding < limit && m.CanSendRPC()); c.next++ {
		if o := &b.Offsets[c.next]; o.RejectCode == kafkaNone && !c.resolve(o) {
			c.query(o)
		}
	}
	if c.outstanding > 0 {
		m.Wheel.Arm(&c.timer, c, m.Now+int64(offsetsTimeout))
		return
	}
	m.Wheel.Disarm(&c.timer)
	switch p := e.coordinator.partition; {
	case c.background:
		e.index.endRefresh()
	case p.Retired && m.IndexesOffsets(): // the index lacks the responses
		m.Reject(&c.request, p.RetiredErr)
	case e.index != nil:
		c.queried = true
		e.coordinator.reply(&c.request, e, c, nil)
	default:
		c.finish()
	}
}

// query sends the request for the next offset to its partition.
func (c *offsetsCall) query(o *mail.GroupOffset) {
	message, epoch := mail.Message{Kind: mail.MessageGetOffset, Partition: partitionOf(o).ID}, c.epoch
	if n := c.index().deferred(partitionOf(o)); n != nil && c.background {
		epoch, o.Offset, o.LastEpoch, o.Metadata = n.epoch, n.offset, n.lastEpoch, n.metadata
		if n.outdated(partitionOf(o)) {
			o.LastEpoch = progress.LostHistoryMark - int32(n.leaderEpoch)
		}
	}
	switch {
	case c.transaction != nil:
		message.Kind, message.Body = mail.MessageStageOffset, c.transaction.stageBody(o)
	case epoch != 0:
		message.Kind = mail.MessageSetOffset
		message.SetOwnerEpoch(epoch)
		message.Body = progress.AppendOffset(o.Offset, o.LastEpoch, o.Metadata)
	case c.unstable && !c.background: // the client will ask again, so do not add more waits
		o.Code = proto.CodeTransactionBusy
		return
	case c.body.Stable && c.shard.HasLevel(core.LevelTransactions):
		if message.Kind = mail.MessageGetStableOffset; c.claimEpochs != nil {
			message.SetOwnerEpoch(c.claimEpochs[c.next])
		}
	}
	c.send(o, epoch, &message)
}

func (c *offsetsCall) finish() {
	switch m := c.shard; {
	case c.transaction != nil:
		m.Wheel.Arm(&c.timer, c, m.Now+int64(offsetsTimeout))
		c.transaction.confirm()
	case c.native:
		c.confirmDeletion()
	default:
		m.Reply(&c.request, c.body)
	}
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
		c.unstable = c.unstable || o.Code == proto.CodeTransactionBusy
	default:
		o.Offset, o.LastEpoch, o.Metadata, o.Code = progress.ParseOffset(response.Body)
	}
	q.done, q.mayCopy = true, response.Records == progress.MayCopy
	if c.transaction != nil {
		q.report = string(response.Body)
	}
	if o != nil {
		q.updateIndex()
	}
	if c.outstanding--; o == nil && c.outstanding == 0 && !c.coverage.Complete() {
		c.coverage = port.Coverage{}
		c.askShards()
	}
	c.advance()
}

// Expire treats the partitions that have not responded as offline. If the index can't replace one of them,
// the request fails with a timeout.
func (c *offsetsCall) Expire() {
	c.cancelRPCs()
	fails := func(q *offsetRPC) bool { return !q.done && !c.substitute(q.offset) }
	if c.transaction != nil {
		c.transaction.cancel()
	} else if c.listing || !slices.ContainsFunc(c.rpcs, fails) {
		if c.listing {
			c.assumeUsedTopics()
		}
		c.rpcs, c.outstanding = nil, 0
		c.advance()
		return
	}
	c.shard.Reject(&c.request, port.ErrTimedOutRequest)
}

func (c *offsetsCall) cancelRPCs() {
	c.shard.Wheel.Disarm(&c.timer)
	for _, q := range c.rpcs {
		q.Cancel()
	}
}
