package pressure

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// retriedBatch is the only batch of a producer that keeps resending it, as if every ack were lost.
type retriedBatch struct {
	*client.Evictable
	batch proto.Batch
	acked []int64 // the different offsets at which it was acknowledged
}

// produceAndRetry adds producers, and retries their batches both before and after they can be evicted.
func (r *Run) produceAndRetry() {
	k := r.NewClient("late producer")
	r.Every(100e6, func() bool {
		switch p := k.LeaderOf(r.log); {
		case p == nil || r.Calm || len(p.Calls) > 2:
		case len(r.retried) == 0 || r.Chance(4):
			p.Request(&proto.InitProducerRequest{}, func(m proto.Message, _ *proto.Error) {
				if id, ok := m.(*proto.InitProducerResponse); ok {
					r.addProducer(id)
				}
			})
		default:
			r.send(k, p, world.Pick(r.World, r.retried[max(0, len(r.retried)-6):]...))
		}
		return !r.Calm
	})
}

func (r *Run) addProducer(id *proto.InitProducerResponse) {
	r.TookProducerID(id.ProducerID)
	b := &retriedBatch{Evictable: r.AllowEviction(id.ProducerID), batch: r.NewBatch(r.log).Data}
	b.batch.SetProducer(id.ProducerID, id.ProducerEpoch, 0)
	r.retried = append(r.retried, b)
}

func (r *Run) send(k *client.Client, p *client.Conn, b *retriedBatch) {
	if len(b.CreatedAt) == 0 {
		b.CreatedAt[0] = r.Clock.Elapsed
	}
	p.Request(&proto.ProduceRequest{TopicID: r.log.Topic.ID, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: b.batch},
		func(m proto.Message, e *proto.Error) {
			switch ack, ok := m.(*proto.ProduceResponse); {
			case r.Calm: // the audit may have read the log already
			case !ok:
				k.HandleError(r.log, "a late producer", e)
			case slices.Contains(b.acked, ack.BaseOffset):
				r.Count(eventRetryDropped)
			default:
				b.acked = append(b.acked, ack.BaseOffset)
			}
		})
}

// auditRetries checks that each further copy of a batch has an eviction of its producer to explain it.
func (r *Run) auditRetries() {
	stored, reader := map[int64][]int64{}, r.NewConsumer(r.log)
	reader.Take = func(b proto.Batch) { stored[b.ProducerID()] = append(stored[b.ProducerID()], b.BaseOffset()) }
	r.ReadAll([]*client.Consumer{reader})
	for _, b := range r.retried {
		id := b.batch.ProducerID()
		if len(stored[id]) > 1+b.Evictions {
			r.log.Fail("duplicate: the batch of producer %d is at %v after %d evictions", id, stored[id], b.Evictions)
		}
		for _, offset := range b.acked {
			if !slices.Contains(stored[id], offset) {
				r.log.Fail("lost: the batch of producer %d was acknowledged at %d, and is at %v", id, offset, stored[id])
			}
		}
		if len(stored[id]) > 1 {
			r.Count(EventLateDuplicate)
		}
	}
}
