package sdk

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/load"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Consumers is a set of consumers that share the partitions.
type Consumers struct {
	members
	readers   []reader   // by member
	positions []position // by partition
	read      atomic.Int64
}

// position is a partition's read position. Group members share it when the partition moves.
type position struct {
	mu   sync.Mutex
	next int64
}

// reader is a Go SDK consumer, either with assigned partitions or in a group.
type reader interface {
	Poll(ctx context.Context) ([]pulsemq.Record, error)
}

// OpenConsumers connects the consumers, and assigns their partitions or joins their group. Without
// a group, it uses at most one consumer per partition.
func OpenConsumers(ctx context.Context, spec ConsumersSpec) (*Consumers, error) {
	c := &Consumers{members: members{spec: spec}, positions: make([]position, len(spec.From))}
	for p := range c.positions {
		c.positions[p].next = spec.From[p]
	}
	var options []pulsemq.ConsumerOption
	if spec.Reuse {
		options = append(options, pulsemq.ConsumerReuse())
	}
	if spec.Group != "" {
		return c, c.open(ctx, spec.Consumers, func(i int, m *member) error { return c.join(ctx, i, m, options) })
	}
	if spec.To != nil {
		options = append(options, pulsemq.ConsumerStopAtEnd())
	}
	return c, c.open(ctx, min(spec.Consumers, len(spec.From)),
		func(i int, m *member) error { return c.assign(ctx, i, m, options) })
}

// assign gives a consumer its partitions.
func (c *Consumers) assign(ctx context.Context, i int, m *member, options []pulsemq.ConsumerOption) error {
	reader, err := m.client.NewConsumer(options...)
	if err != nil {
		return err
	}
	c.readers, m.close = append(c.readers, reader), func(context.Context) error { return reader.Close() }
	for p := i; p < len(c.spec.From) && err == nil; p += c.spec.Consumers {
		err = reader.AssignPartition(ctx, c.spec.Topic, uint32(p), pulsemq.StartOffset(c.spec.From[p]))
	}
	return err
}

// join adds a consumer to the group. The first one resets the group's offsets.
func (c *Consumers) join(ctx context.Context, i int, m *member, options []pulsemq.ConsumerOption) error {
	if i == 0 {
		if err := seek(ctx, m.client, c.spec); err != nil {
			return err
		}
	}
	reader, err := m.client.NewGroupConsumer(c.spec.Group, pulsemq.GroupTopics(c.spec.Topic),
		pulsemq.GroupClientName("pulsebench"), pulsemq.GroupConsumerOptions(options...))
	if err == nil {
		c.readers, m.close = append(c.readers, reader), reader.Close
	}
	return err
}

// Run reads to the end of the log or to the record limit. When following the log, it runs until ctx
// is done.
func (c *Consumers) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running sync.WaitGroup
	for i, one := range c.all {
		running.Go(func() {
			err := c.poll(ctx, one, c.readers[i])
			switch {
			case ctx.Err() != nil, err == nil, errors.Is(err, pulsemq.ErrEndOfLog):
			default:
				cancel(err)
			}
			if c.enough() {
				cancel(load.ErrEnough)
			}
		})
	}
	if c.spec.Group != "" && c.spec.To != nil {
		running.Go(func() {
			watchStall(ctx, cancel, &c.read, fmt.Sprintf("group %q", c.spec.Group), c.records)
		})
	}
	running.Wait()
	if err := context.Cause(ctx); err != nil && !errors.Is(err, load.ErrEnough) {
		return err
	}
	return nil
}

// enough reports whether the record limit has been reached.
func (c *Consumers) enough() bool { return c.records > 0 && c.read.Load() >= c.records }

func (c *Consumers) poll(ctx context.Context, one *member, reader reader) error {
	allowance := load.NewAllowance(c.spec.Clock(), c.spec.Rate/float64(len(c.all)))
	for !c.enough() {
		now := c.spec.Clock()
		asked := allowance.Due(now, one.tally, 0)
		if wait := time.Duration(asked - now); wait > 0 {
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(wait):
			}
		}
		records, err := reader.Poll(ctx)
		if err != nil {
			var partition *pulsemq.PartitionError
			if errors.As(err, &partition) && !partition.Stopped &&
				int(partition.Partition) < len(c.positions) {
				c.spec.Account.RecordCorruption(ledger.Position{Partition: partition.Partition,
					BaseOffset: partition.Base}, partition.Err.Error())
				p := &c.positions[partition.Partition]
				p.mu.Lock()
				p.next = partition.Next
				p.mu.Unlock()
				continue
			}
			return err
		}
		now = c.spec.Clock()
		if err := c.take(one, records, now); err != nil {
			return err
		}
		if group, ok := reader.(*pulsemq.GroupConsumer); ok {
			group.AckBatch(records)
		}
		one.tally.Records.Add(int64(len(records)))
		one.tally.Requests++
		one.tally.Last = now
		load.Record(one.tally.Latency, now-asked)
	}
	return nil
}

// take verifies the records of one Poll, which are all from one partition.
func (c *Consumers) take(one *member, records []pulsemq.Record, now int64) error {
	first, last := &records[0], &records[len(records)-1]
	if int(first.Partition) >= len(c.positions) {
		return fmt.Errorf("topic %q gained partitions during the run; it started with %d",
			c.spec.Topic, len(c.positions))
	}
	p := &c.positions[first.Partition]
	p.mu.Lock()
	defer p.mu.Unlock()
	at := ledger.Position{Partition: first.Partition, BaseOffset: first.Offset}
	if gap := first.Offset - p.next; gap > 0 {
		c.spec.Account.Hole(at, gap)
	} else if gap < 0 {
		c.spec.Account.Again(at, min(p.next, last.Offset+1)-first.Offset)
	}
	fresh := 0
	for i := range records {
		if r := &records[i]; r.Offset >= p.next {
			if i > 0 && r.Offset != records[i-1].Offset+1 {
				c.spec.Account.Hole(ledger.Position{Partition: r.Partition, BaseOffset: r.Offset},
					r.Offset-records[i-1].Offset-1)
			}
			one.tally.Bytes += int64(len(r.Value))
			c.verify(one, r.Value, ledger.Position{Partition: r.Partition, BaseOffset: r.Offset}, now)
			fresh++
		}
	}
	p.next = max(p.next, last.Offset+1)
	c.read.Add(int64(fresh))
	return nil
}
