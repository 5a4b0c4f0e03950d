package backup

import (
	"context"
	"errors"
	"fmt"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A backup has each transaction completely or not at all. While producers overlap, no set of end offsets
// achieves that, so a backup reads the offsets of all partitions three times:
//
//	stable           floor             end
//	  |---- included ----|--- depends ---|
//
// A transaction with a record below stable had finished before any floor was read. A transaction with a
// record below a floor has finished before any end is read. The backup therefore has the rest of those
// transactions, and leaves out the ones that lie only after the floors. The next run adds them.
//
// A transaction is known by its producer's ID and epoch. Older Kafka clients keep one epoch for many
// transactions, so their coordinators say where the later ones begin (watch.go).

// cut is where a backup ends in a partition.
type cut struct {
	topic              string
	id                 pulsemq.TopicID
	number             uint32
	stable, floor, end int64
	// laterFrom has the first offset of each watched producer's transactions that were still undecided
	// when the watch began.
	laterFrom map[core.ProducerID]int64
	leftOut   Ranges
}

// cutTopics describes the job's topics. Each partition's HighWatermark is where its copy ends. The second
// result has the offsets to leave out, by topic and partition.
func (j *Job) cutTopics(ctx context.Context) ([]pulsemq.TopicDescription, map[string][]Ranges, error) {
	first, err := j.describe(ctx)
	if err != nil {
		return nil, nil, err
	}
	floors, err := j.describeDecided(ctx, first)
	if err != nil {
		return nil, nil, err
	}
	read := j.cutReader(ctx)
	included, err := includedEpochs(newCuts(first, floors, floors), read)
	if err != nil {
		return nil, nil, err
	}
	ends, later, err := j.describeWatched(ctx, floors, included)
	if err != nil {
		return nil, nil, err
	}
	cuts := newCuts(first, floors, ends)
	for i := range cuts {
		c := &cuts[i]
		c.laterFrom = later[partitionName{c.topic, c.number}]
		if err := c.leaveOutLater(included, read); err != nil {
			return nil, nil, err
		}
	}
	leftOut := map[string][]Ranges{}
	for _, d := range ends {
		leftOut[d.Name] = make([]Ranges, len(d.Partitions))
	}
	for _, c := range cuts {
		leftOut[c.topic][c.number] = c.leftOut
	}
	return ends, leftOut, nil
}

// newCuts combines three descriptions of the same topics.
func newCuts(first, floors, ends []pulsemq.TopicDescription) (cuts []cut) {
	for i, d := range ends {
		for n, p := range d.Partitions {
			if p.Err == nil {
				cuts = append(cuts, cut{topic: d.Name, id: d.ID, number: p.Number, end: p.HighWatermark,
					stable: max(p.LogStartOffset, highWatermark(&first[i], n)),
					floor:  max(p.LogStartOffset, highWatermark(&floors[i], n))})
			}
		}
	}
	return cuts
}

// highWatermark returns 0 for a partition that didn't exist yet.
func highWatermark(d *pulsemq.TopicDescription, number int) int64 {
	if number >= len(d.Partitions) {
		return 0
	}
	return d.Partitions[number].HighWatermark
}

// describeDecided describes topics again, and then waits for the transactions that were open. A partition
// keeps the error that it had before, and a deleted topic has no partitions.
func (j *Job) describeDecided(ctx context.Context, before []pulsemq.TopicDescription) (topics []pulsemq.TopicDescription, _ error) {
	for _, old := range before {
		d, err := j.describeTopic(ctx, old.Name)
		if errors.Is(err, pulsemq.ErrUnknownTopic) || err == nil && d.ID != old.ID {
			d, j.deleted[old.ID] = pulsemq.TopicDescription{}, old.Name
			d.Name, d.ID = old.Name, old.ID
		} else if err != nil {
			return nil, err
		}
		for i, p := range old.Partitions[:min(len(old.Partitions), len(d.Partitions))] {
			if p.Err != nil {
				d.Partitions[i] = p
			}
		}
		topics = append(topics, d)
	}
	for _, d := range topics {
		describe := func() (pulsemq.TopicDescription, error) {
			now, err := j.describeTopic(ctx, d.Name)
			if err == nil && now.ID != d.ID {
				err = pulsemq.ErrUnknownTopic
			}
			return now, err
		}
		for i := range d.Partitions {
			if err := j.unlessDeleted(ctx, d.Name, d.ID, awaitTransactions(&d.Partitions[i], j.Timeout, describe)); err != nil {
				return nil, fmt.Errorf("topic %s: partition %d: %w", d.Name, i, err)
			}
		}
	}
	return topics, nil
}

// cutReader returns a function like readBatches that finds no batches in a deleted topic.
func (j *Job) cutReader(ctx context.Context) func(*cut, int64) ([]byte, error) {
	return func(c *cut, offset int64) ([]byte, error) {
		batches, err := j.readBatches(ctx, c, offset)
		return batches, j.unlessDeleted(ctx, c.topic, c.id, err)
	}
}

// readBatches returns some of a partition's batches from an offset on, or none if the rest is unreadable.
func (j *Job) readBatches(ctx context.Context, c *cut, offset int64) ([]byte, error) {
	batches, err := retryWithin(ctx, j, func(ctx context.Context) ([]byte, error) {
		return j.Client.Admin().ReadBatches(ctx, c.topic, c.number, offset)
	})
	if errors.Is(err, pulsemq.ErrOffsetOutOfRange) || errors.Is(err, pulsemq.ErrCorruptRecord) {
		return nil, nil // the copy reports those offsets
	}
	return batches, err
}

// epochs has an epoch for each of some producers.
type epochs map[core.ProducerID]int16

// includedEpochs returns each producer's highest epoch between the stable offsets and the floors.
func includedEpochs(cuts []cut, read func(*cut, int64) ([]byte, error)) (epochs, error) {
	included := epochs{}
	for i := range cuts {
		c := &cuts[i]
		if err := c.eachTransactional(c.stable, c.floor, read, func(b proto.Batch) {
			producer := core.ProducerID(b.ProducerID())
			included[producer] = max(included[producer], b.ProducerEpoch())
		}); err != nil {
			return nil, err
		}
	}
	return included, nil
}

// leaveOutLater sets leftOut.
func (c *cut) leaveOutLater(included epochs, read func(*cut, int64) ([]byte, error)) error {
	return c.eachTransactional(c.floor, c.end, read, func(b proto.Batch) {
		producer := core.ProducerID(b.ProducerID())
		from, hasLater := c.laterFrom[producer]
		switch epoch, known := included[producer]; {
		case known && b.ProducerEpoch() <= epoch && (!hasLater || b.BaseOffset() < from):
		case c.leftOut.contain(b.BaseOffset() - 1):
			c.leftOut[len(c.leftOut)-1].Next = b.NextOffset()
		default:
			c.leftOut = append(c.leftOut, Range{b.BaseOffset(), b.NextOffset()})
		}
	})
}

// eachTransactional calls visit for the committed batches of transactions in the offsets [from, to).
func (c *cut) eachTransactional(from, to int64, read func(*cut, int64) ([]byte, error), visit func(proto.Batch)) error {
	for from < to {
		batches, err := read(c, from)
		before := from
		for err == nil && len(batches) > 0 {
			var b proto.Batch
			if b, batches, err = proto.NextBatch(batches); err != nil || b.NextOffset() <= from {
				continue
			}
			if b.BaseOffset() < to && b.Count() > 0 && core.ProducerID(b.ProducerID()).Transactional() {
				visit(b)
			}
			from = b.NextOffset()
		}
		if err != nil {
			return fmt.Errorf("topic %s: partition %d: %w", c.topic, c.number, err)
		}
		if from == before {
			break
		}
	}
	return nil
}
