package pulsemq

import (
	"context"
	"errors"
	"iter"
)

// Poll waits for a message, and returns the buffered messages of one partition, in order. It combines
// batches up to [ConsumerPollRecords] and about [ConsumerFetchBytes], and never waits for more. Its error is a
// [PartitionError], [ErrEndOfLog] (with [ConsumerStopAtEnd]), [ErrClosed] or the error of ctx. Once the broker
// has rejected the password of [ClientUser] for 30 seconds, every call returns [ErrUnauthenticated].
func (k *Consumer) Poll(ctx context.Context) ([]Record, error) {
	t, err := k.pollTraced(ctx, "", k.config.pollRecords, nil)
	if err != nil {
		return nil, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if t.part.generation == t.generation {
		t.part.returned(&t, len(t.records))
	}
	return t.records, nil
}

// Records returns an iterator that polls for messages. The iteration ends at [ErrEndOfLog] or
// [ErrClosed], or after the current message when ctx is done. With [ConsumerStopAtEnd], the error
// of ctx is yielded last to show that the end was not reached.
//
// A [PartitionError] is yielded to the loop, which may continue. Exiting the loop early loses
// nothing: the next Poll resumes after the last message yielded. Records remain valid after the
// loop unless [ConsumerReuse] is set.
func (k *Consumer) Records(ctx context.Context) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		for {
			t, err := k.pollTraced(ctx, "", k.config.pollRecords, nil)
			var about *PartitionError
			switch {
			case k.loopOver(ctx, err):
				return
			case err != nil:
				if !yield(nil, err) || !errors.As(err, &about) {
					return
				}
				continue
			}
			for i := range t.records {
				if !k.handOut(&t, i, true) {
					break
				}
				more := yield(&t.records[i], nil)
				if !more || ctx.Err() != nil {
					k.putBack(&t, i+1)
					if more {
						break // the next iteration ends the loop
					}
					return
				}
			}
		}
	}
}

// loopOver reports whether a loop over records ends without an error. Canceling the context is the
// normal way to stop an endless loop. A loop that should read to the end of the log gets the error,
// or it would appear to have completed.
func (k *Consumer) loopOver(ctx context.Context, err error) bool {
	if errors.Is(err, ErrEndOfLog) || errors.Is(err, ErrClosed) {
		return true
	}
	return ctx.Err() != nil && errors.Is(err, ctx.Err()) && !k.config.stopAtEnd
}

// taken holds records that are being delivered to the application.
type taken struct {
	part       *part
	generation uint32
	records    []Record
	through    int64 // position after the last of them
	epoch      int32
}

func (t *taken) key() partKey { return partKey{t.part.topic, t.part.number} }

// returned marks the first n records as returned.
func (p *part) returned(t *taken, n int) {
	if n == 0 {
		return
	}
	position, epoch := t.records[n-1].Offset+1, t.records[n-1].LeaderEpoch
	if n == len(t.records) {
		position, epoch = t.through, t.epoch
	}
	if position > p.position { // otherwise another Poll got there first
		p.position, p.positionEpoch = position, epoch
	}
}

// handOut marks record i as returned. It returns false if the partition has been repositioned
// since, or if a loop has paused it, in which case the remaining records wait for Resume.
func (k *Consumer) handOut(t *taken, i int, loop bool) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if t.part.generation != t.generation {
		return false
	}
	if loop && t.part.paused {
		k.putBackLocked(t, i)
		return false
	}
	t.part.returned(t, i+1)
	return true
}

// putBack requeues the records from index i, so that they are returned next.
func (k *Consumer) putBack(t *taken, i int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.putBackLocked(t, i)
}

func (k *Consumer) putBackLocked(t *taken, i int) {
	p := t.part
	if p.generation != t.generation || i == len(t.records) {
		return
	}
	rest := &item{decoded: t.records[i:], through: t.through, epoch: t.epoch}
	k.reuse.keep()
	p.items = append([]*item{rest}, p.items...)
	p.list()
}

// putBackFrom rewinds to record i, which has already been returned.
func (k *Consumer) putBackFrom(t *taken, i int) {
	k.mu.Lock()
	if p := t.part; p.generation == t.generation {
		p.position, p.positionEpoch = t.records[i].Offset, -1
		if i > 0 {
			p.positionEpoch = t.records[i-1].LeaderEpoch
		}
	}
	k.mu.Unlock()
	k.putBack(t, i)
}

// positionOf returns the offset of a partition's next record, or -1 if it is not being read.
func (k *Consumer) positionOf(key partKey) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	if p := k.parts[key]; p != nil {
		return p.position
	}
	return -1
}

// errWoken means that a poll was interrupted by its wake channel.
var errWoken = errors.New("pulsemq: the poll was interrupted")

// poll takes up to most records from the partition whose turn it is. While it waits for records,
// wake interrupts it. Only a group passes wake. It also gets gaps, as results without records.
func (k *Consumer) poll(ctx context.Context, most int, wake <-chan struct{}) (taken, error) {
	if err := waitFor(ctx, k.polling); err != nil {
		return taken{}, err
	}
	defer func() { k.polling <- struct{}{} }()
	k.mu.Lock()
	k.reuse.recycle()
	k.mu.Unlock()
	for {
		if err := ctx.Err(); err != nil {
			return taken{}, k.explainWait(err)
		}
		k.mu.Lock()
		if k.closed {
			k.mu.Unlock()
			return taken{}, ErrClosed
		}
		k.reclaimCredit()
		p := k.turn()
		if fatal := k.fatal; p == nil && fatal != nil {
			k.mu.Unlock()
			return taken{}, fatal
		}
		if p == nil {
			k.starved = true
			k.feed()
			end := k.config.stopAtEnd && k.atEnd()
			some := k.some.wait()
			k.mu.Unlock()
			if end {
				return taken{}, ErrEndOfLog
			}
			select {
			case <-some:
			case <-ctx.Done():
			case <-wake:
				return taken{}, errWoken
			}
			continue
		}
		i := p.items[0]
		if i.err != nil {
			p.pop()
			p.list()
			if !i.err.Stopped {
				p.position, p.positionEpoch = i.err.Next, -1
			}
			k.some.fire()
			k.mu.Unlock()
			return taken{}, i.err
		}
		t, ok := p.take(most)
		k.mu.Unlock()
		if ok && (len(t.records) > 0 || wake != nil) {
			return t, nil
		}
	}
}

// take removes up to most records, or a gap, from the partition's buffer. It returns false if the poll must
// start over. The caller must hold the lock, which is released while batches are decoded.
func (p *part) take(most int) (taken, bool) {
	k, i := p.consumer, p.items[0]
	t := taken{part: p, generation: p.generation}
	if len(i.decoded) == 0 {
		d := p.planDecoding(min(most, k.config.fetchRecords))
		k.unpacking = p
		k.mu.Unlock()
		// Decompression is slow, so it must not block connections or other calls. No other
		// goroutine reads these items: only one polls at a time, and discarding an item only drops
		// the reference.
		bad := d.run()
		k.mu.Lock()
		k.unpacking = nil
		switch {
		case p.generation != t.generation:
			return t, false
		case p.items[0] != i:
			p.list() // a loop that exited early put records back before these
			return t, false
		case bad != nil && len(i.decoded) == 0:
			p.onCorrupt(bad.base, bad.next, bad.err)
			return t, false
		case len(i.decoded) > most:
			p.charge(i, int64(cap(i.decoded))*recordOverhead)
		}
	}
	p.refetches = 0
	n := min(len(i.decoded), most)
	t.records, i.decoded = i.decoded[:n:n], i.decoded[n:]
	t.through, t.epoch = i.through, i.epoch
	if len(i.decoded) > 0 {
		t.through, t.epoch = i.decoded[0].Offset, t.records[n-1].LeaderEpoch
	} else {
		i.decoded = nil
		p.charge(i, 0)
		k.reuse.finished(i)
	}
	for len(p.items) > 0 && p.items[0].empty() {
		k.reuse.finished(p.items[0])
		p.pop()
	}
	if n == 0 && t.through > p.position {
		p.position, p.positionEpoch = t.through, t.epoch
	}
	if n == 0 {
		k.some.fire()
	}
	p.list()
	return t, true
}

// turn returns the next partition to deliver from, or nil if none is ready.
func (k *Consumer) turn() *part {
	for len(k.ready) > 0 {
		p := k.ready[0]
		k.ready[0] = nil
		k.ready = k.ready[1:]
		p.listed = false
		if len(p.items) > 0 && !p.paused && !p.removed && !k.reserved[p.key()] {
			return p
		}
	}
	return nil
}

// pop drops the first item.
func (p *part) pop() {
	i := p.items[0]
	p.items[0] = nil
	p.items = p.items[1:]
	p.free(i)
}
