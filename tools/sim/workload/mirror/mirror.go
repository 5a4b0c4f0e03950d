// Package mirror checks mirror topics and their promotion.
package mirror

import (
	"fmt"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Run copies a made-up source into a mirror topic with the MIRROR command, as two instances of
// pulsectl mirror would. An operator promotes the topic, during the faults or after them, and ordinary
// producers then continue it. The partitions' histories check that every batch keeps its offsets.
type Run struct {
	*client.Cluster
	topic     *client.Topic
	sources   []*source
	early     []*client.Batch // ordinary batches that were sent before the promotion
	promoting bool            // the promotion has been requested
	promoted  bool            // and all nodes know of it
}

// source is the source's log of one partition. Empty batches stand for its gaps.
type source struct {
	*client.History
	log  []*client.Batch
	next int64
}

var Events = world.NewCounterGroup("mirror")

var (
	eventMirrored         = Events.Add("batches copied")
	eventGap              = Events.Add("gaps copied")
	eventMirrorDuplicate  = Events.Add("duplicates")
	eventMirrorOutOfOrder = Events.Add("batches out of order")
	eventReadOnly         = Events.Add("writes rejected before a promotion")
	eventForcedPromotion  = Events.Add("promotions during faults")
	eventLateMirror       = Events.Add("copies rejected after a promotion")
)

func New(c *client.Cluster, f *fault.Injector) *Run {
	r := &Run{Cluster: c}
	if c.Chance(2) {
		f.During(func() { c.After(c.Between(c.Plan.Time/3, c.Plan.Time), r.promote) })
	}
	return r
}

func (r *Run) Start() {
	r.topic = r.NewTopic()
	r.topic.Set("mirror", true)
	if r.Chance(3) { // it must not apply to the copies
		r.topic.Set("message.timestamp.type", "append")
	}
	r.CreateAll(r.topic)
	for _, h := range r.topic.Partitions {
		s := &source{History: h}
		r.sources, h.Sees = append(r.sources, s), s.checkCopy
		r.Every(world.Pick(r.World, r.Paces...), func() bool { s.grow(); return !r.Healed })
		r.copy(s)
		r.copy(s)
		r.NewConsumer(h).Follow()
	}
	r.Every(500e6, r.writeTooEarly)
}

// grow adds a batch or a gap to the source.
func (s *source) grow() {
	c := s.Cluster
	var b *client.Batch
	if c.Chance(6) {
		b = &client.Batch{Span: world.Pick[int64](c.World, 1, 3, 200)}
		b.Data = proto.AppendEmptyBatch(nil, s.next, s.next+b.Span, -1)
		s.Skippable += b.Span
	} else {
		b = c.NewBatch(s.History)
		b.Data.SetBaseOffset(s.next)
	}
	s.log, s.next = append(s.log, b), s.next+b.Span
}

// indexOf returns the position in the source's log of the batch that has an offset.
func (s *source) indexOf(offset int64) int {
	return sort.Search(len(s.log), func(i int) bool { return s.log[i].Data.NextOffset() > offset })
}

// checkCopy checks that a consumer gets a copied batch at its offset, with its timestamps.
func (s *source) checkCopy(_ int64, b proto.Batch) {
	records := s.Observed(b)
	if len(records) == 0 || !slices.Contains(s.log, records[0].Batch) {
		return
	}
	if original := records[0].Batch.Data; b.BaseOffset() != original.BaseOffset() ||
		b.TimestampType() != original.TimestampType() || b.MaxTimestamp() != original.MaxTimestamp() {
		s.Fail("the source's batch at %d has another offset or timestamp in the copy at %d", original.BaseOffset(), b.BaseOffset())
	}
}

// copy starts a mirror that pipelines its requests. After an error, it continues from the offset that
// any mirror has had acknowledged, or a little earlier.
func (r *Run) copy(s *source) {
	k, window := r.NewClient("mirror"), 1+r.Random.IntN(5)
	next, flying, failed, stopped := 0, 0, false, false
	r.Every(world.Pick[int64](r.World, 20e6, 100e6), func() bool {
		if failed && flying == 0 {
			next, failed = max(0, s.indexOf(s.End)-r.Random.IntN(3)), false
		}
		for ; !failed && flying < window && next < len(s.log); next++ {
			b, p := s.log[next], k.LeaderOf(s.History)
			if p == nil || !p.HasRoom(len(b.Data)+64) {
				break
			}
			flying++
			p.Request(&proto.MirrorRequest{TopicID: s.Topic.ID, Partition: s.Number, Batch: b.Data},
				func(m proto.Message, e *proto.Error) {
					flying, failed = flying-1, failed || m == nil
					switch {
					case m != nil:
						s.copied(b, m.(*proto.MirrorResponse).Duplicate)
					case e != nil && e.Code == proto.CodeOutOfOrderSequence:
						r.Count(eventMirrorOutOfOrder)
					case e != nil && e.Code == proto.CodeInvalidRequest && r.promoting:
						r.Count(eventLateMirror)
						stopped = true
					default:
						k.HandleError(s.History, "a mirror", e)
					}
				})
		}
		return !stopped && !r.Calm
	})
}

// copied records an acknowledgment. Even that of a duplicate means that the batch is durable.
func (s *source) copied(b *client.Batch, duplicate bool) {
	c, base := s.Cluster, b.Data.BaseOffset()
	if duplicate {
		c.Count(eventMirrorDuplicate)
	}
	if b.Data.Count() > 0 {
		c.Count(eventMirrored)
		s.Position(b, base)
		return
	}
	c.Count(eventGap)
	if s.End = max(s.End, base+b.Span); !s.Skip(base, base+b.Span) {
		s.Fail("inconsistent offsets: the gap at %d is acknowledged, but has records", base)
	}
}

// writeTooEarly sends an ordinary batch, which must not be stored before the promotion.
func (r *Run) writeTooEarly() bool {
	h := world.Pick(r.World, r.topic.Partitions...)
	if p := r.Admin.LeaderOf(h); p != nil && !r.promoting {
		b := r.NewSizedBatch(h, 1, 100)
		b.Rejected, b.Wire = true, p.Wire
		p.Request(&proto.ProduceRequest{TopicID: h.Topic.ID, Partition: h.Number, LeaderEpoch: -1,
			Acks: proto.AcksDurable, Batch: b.Data}, func(m proto.Message, e *proto.Error) {
			if m != nil && !r.promoting {
				h.Fail("a mirror topic accepts %v from a producer", b)
			} else if e != nil && e.Code == proto.CodeInvalidRequest {
				r.Count(eventReadOnly)
			}
			b.Doubted = e == nil || !client.NothingStored(e) && e.Code != proto.CodeInvalidRequest
		})
		b.Doubted, r.early = true, append(r.early, b)
	}
	return !r.promoting
}

// promote makes the topic writable while the mirrors run. Producers start once no node can reject them.
func (r *Run) promote() {
	if r.promoting {
		return
	}
	if r.promoting = true; r.FaultsOn {
		r.Count(eventForcedPromotion)
	}
	for _, b := range r.early { // one that is still on its way may arrive after the promotion
		b.Rejected = !b.Doubted
	}
	r.Configure(r.topic, "mirror", false, func() {
		r.Every(50e6, func() bool {
			r.promoted = !slices.ContainsFunc(r.Nodes, func(n *world.Node) bool {
				view := n.CurrentView()
				return !n.Leaves && !n.MissesMetadata() && (view == nil || view.TopicByName(r.topic.Name) == nil ||
					view.TopicByName(r.topic.Name).Config.Mirror)
			})
			for i := 0; r.promoted && i < len(r.sources); i++ {
				r.NewProducer(r.sources[i].History)
			}
			return !r.promoted
		})
	})
}

// Recover waits until the mirrors have caught up, unless the topic is already promoted.
func (r *Run) Recover() {
	r.Await(world.HealTime, func() string {
		for _, s := range r.sources {
			if s.End < s.next && !r.promoting {
				return fmt.Sprintf("%v is copied up to %d of %d; last error: %v", s.History, s.End, s.next, s.LastError)
			}
		}
		return ""
	})
	r.promote()
	r.Await(world.HealTime, func() string {
		if !r.promoted {
			return "the topic is not promoted"
		}
		return ""
	})
	r.AwaitWrites(world.HealTime, 1)
}

func (r *Run) Check() {
	r.Calm = true
	r.Await(world.HealTime, r.Written)
	r.AuditLogs()
	r.Await(world.HealTime, r.Consumed)
}
