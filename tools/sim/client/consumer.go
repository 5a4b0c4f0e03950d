package client

import (
	"strings"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Consumer reads one partition from its current leader.
type Consumer struct {
	*Client
	History    *History
	Start      int64 // the log start offset that it was last reset to
	Next       int64
	Epoch      int32 // of the last batch
	busy       bool
	AnyReplica bool        // it reads from followers too
	Replica    *world.Node // if set, it reads only from this node
	AtEnd      bool
	tailing    bool // follow has been called
	Take       func(proto.Batch)

	then  Guarantees // the ledger's guarantees when the current request was sent
	final *FinalRead // set if this is the ledger's final read
}

func (c *Cluster) NewConsumer(h *History) *Consumer { return c.NewClient("consumer").newConsumerOn(h) }

func (k *Client) newConsumerOn(h *History) *Consumer {
	r := &Consumer{Client: k, History: h, Epoch: -1, Take: func(b proto.Batch) { h.Observed(b) }}
	if h.Sees != nil {
		r.Take = func(b proto.Batch) { h.Sees(r.Next, b) }
	}
	return r
}

// Follow tails the partition with FETCH or SUBSCRIBE until the final check. It must reach the end.
func (r *Consumer) Follow() {
	r.Consumers, r.tailing = append(r.Consumers, r), true
	r.AnyReplica = r.History.Ledger == nil && r.Chance(3)
	read := world.Pick(r.World, r.Fetch, r.Subscribe)
	r.Every(world.Pick[int64](r.World, 20e6, 200e6), func() bool {
		read()
		return !r.History.Topic.Deleted
	})
}

// source returns the connection to read from and the leader epoch to send.
func (r *Consumer) source() (*Conn, int32) {
	if r.Replica != nil {
		return r.ConnTo(r.Replica), proto.LeaderEpochAnyReplica
	}
	if r.AnyReplica {
		return r.AnyNode(), proto.LeaderEpochAnyReplica
	}
	return r.LeaderOf(r.History), -1
}

func (r *Consumer) Fetch() {
	h := r.History
	if r.busy {
		return
	}
	p, epoch := r.source()
	if p == nil {
		return
	}
	if h.Strict() && r.Chance(4) {
		r.Epoch = -1 // like a consumer after a seek
	}
	bytesMax := world.Pick[uint32](r.World, 1000, 512<<10, 512<<10)
	if h.Ledger != nil && r.final == nil {
		bytesMax = world.Pick[uint32](r.World, 0, 1, 1000, 100_000)
	}
	r.busy, r.then = true, h.Ledger.Guaranteed()
	p.Request(&proto.FetchRequest{TopicID: h.Topic.ID, Partition: h.Number, LeaderEpoch: epoch,
		Offset: r.Next, LastEpoch: r.Epoch, MinBytes: world.Pick[uint32](r.World, 0, 1, 1, 200), MaxWaitMs: uint32(r.Random.IntN(300)),
		MaxBytes: bytesMax},
		func(m proto.Message, e *proto.Error) {
			response, ok := m.(*proto.FetchResponse)
			if r.busy = ok && response.More; !ok {
				r.rejected(p, e)
				return
			}
			h.Ledger.Bounds(response.LogStartOffset, response.HighWatermark, r.then)
			r.read(p, response.Batches, response.HighWatermark)
			r.AtEnd = !response.More && r.Next >= response.LogEndOffset
			if h.Topic.Tiered && len(response.Batches) > 0 && r.Next < response.HighWatermark {
				r.Fetch() // a response from the bucket has only one tiny block
			}
		})
}

func (r *Consumer) Subscribe() {
	h := r.History
	if r.busy {
		return
	}
	p, epoch := r.source()
	if p == nil {
		return
	}
	end := func(e *proto.Error) {
		r.rejected(p, e)
		p.Abandon()
	}
	r.busy, p.Gone = true, func() { r.busy, p.Gone = false, nil }
	const cookie = 7
	credit := 1 + r.Random.Int64N(200_000)
	r.then = h.Ledger.Guaranteed()
	r.pushed = func(_ *Conn, id uint64, m *proto.DeliverPush) {
		switch {
		case m.Cookie != cookie || m.TopicID != h.Topic.ID || m.Partition != h.Number:
			h.Fail("a subscriber gets topic %x partition %d with cookie %d", m.TopicID, m.Partition, m.Cookie)
		case m.Error != nil:
			p.SawError(m.Error)
			end(m.Error)
		case credit <= 0 && len(m.Batches) > 0:
			h.Fail("a subscriber gets %d bytes without credit", len(m.Batches))
		default:
			h.Ledger.Bounds(m.LogStartOffset, m.HighWatermark, r.then)
			r.read(p, m.Batches, m.HighWatermark)
			for credit -= int64(len(m.Batches)); credit < 50_000 && p.Wire != nil; {
				more := 1 + r.Random.Int64N(200_000)
				credit += more
				p.Notify(&proto.CreditRequest{Subscription: id, Bytes: uint64(more)})
			}
		}
	}
	p.Request(&proto.SubscribeRequest{CreditBytes: uint64(credit), Add: []proto.SubscribePartition{{
		TopicID: h.Topic.ID, Partition: h.Number, LeaderEpoch: epoch, Offset: r.Next,
		LastEpoch: r.Epoch, Cookie: cookie}}}, func(m proto.Message, e *proto.Error) {
		if response, ok := m.(*proto.SubscribeResponse); !ok {
			end(e)
		} else if len(response.Errors) > 0 {
			end(&response.Errors[0].Error)
		}
	})
}

func (r *Consumer) read(p *Conn, batches []byte, highWatermark int64) {
	h, from := r.History, r.Next
	if h.Ledger != nil {
		h.Ledger.Observed(batches, r.Next, r.Epoch, highWatermark, r.final)
	}
	h.EachBatch(batches, func(b proto.Batch) {
		if !h.Skip(r.Next, b.BaseOffset()) || b.NextOffset() <= r.Next ||
			b.NextOffset() > highWatermark || b.LeaderEpoch() < r.Epoch && b.Count() > 0 {
			h.Fail("a consumer at %d of epoch %d is given [%d, %d) of epoch %d by %v, whose high watermark is %d",
				r.Next, r.Epoch, b.BaseOffset(), b.NextOffset(), b.LeaderEpoch(), p.Node,
				highWatermark)
		}
		if b.Count() == 0 && r.Bucket != nil && !h.Skip(max(r.Next, b.BaseOffset()), b.NextOffset()) {
			h.Fail("lost: %v gives a consumer an empty batch for [%d, %d)", p.Node, b.BaseOffset(), b.NextOffset())
		}
		r.Take(b)
		r.Next, r.Epoch = b.NextOffset(), b.LeaderEpoch()
	})
	if r.Next > from {
		h.note("read", p, from, r.Next)
	}
}

// rejected resets the offset after an error, as a client's reset policy would.
func (r *Consumer) rejected(p *Conn, e *proto.Error) {
	h := r.History
	if e != nil && e.Code == proto.CodeNotLeader && (h.Topic.Tiered || strings.Contains(e.Text, "tiered storage")) {
		r.AnyReplica = false // only the leader reads the bucket
	}
	switch {
	case e != nil && h.Ledger != nil:
		h.LastError = e
		if r.Next, r.Epoch = h.Ledger.Reset(e, r.Next, r.Epoch, r.then); e.Offsets != nil {
			r.Start = e.Offsets.Earliest
		}
	case e != nil && e.Code == proto.CodeCorruptRecord && r.Plan.Flips && h.Topic.Factor == 1:
		// a corrupted marker in the only replica
		h.LastError = e
	case e == nil || e.Offsets == nil && e.Truncation == nil:
		r.HandleError(h, "a consumer", e)
	case e.Offsets != nil && r.Next < e.Offsets.Earliest:
		h.Starts(e.Offsets.Earliest)
		if h.Sees != nil && r.tailing && r.Start > 0 && r.Next == r.Start {
			// Retention has passed it twice in a row. With the short segments of a transaction run, that
			// could happen before every poll.
			r.After(1e6, r.Fetch)
		}
		r.Start, r.Next, r.Epoch = e.Offsets.Earliest, e.Offsets.Earliest, -1
	case h.Strict():
		h.Fail("%v sends a consumer back that has read up to %d in epoch %d: %v", p.Node, r.Next,
			r.Epoch, e)
	case e.Truncation != nil:
		r.Count(countTruncations)
		r.Next, r.Epoch = e.Truncation.EndOffset, -1
	default:
		r.Next, r.Epoch = e.Offsets.Latest, -1
	}
}

func (r *Consumer) SeekEnd() {
	h := r.History
	p := r.LeaderOf(h)
	if p == nil {
		return
	}
	p.Request(&proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{TopicID: h.Topic.ID,
		Partition: h.Number, LeaderEpoch: -1, Kind: proto.OffsetKindLatest}}},
		func(m proto.Message, _ *proto.Error) {
			if response, ok := m.(*proto.ListOffsetsResponse); !ok || response.Items[0].Error.Failed() {
				r.Refresh(h.Topic.Name)
			} else if r.Next < 0 {
				r.Next = response.Items[0].Offset
			}
		})
}
