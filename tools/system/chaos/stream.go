package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	streamTopic = "small"
	streamGroup = "readers"
)

// streamLedger is what the members of a stream group were given and have committed.
type streamLedger struct {
	written []*ledger // by partition, as the next two

	mu        sync.Mutex
	next      []int64 // behind the highest offset that any member was given
	committed []int64
	seen      map[position]stamp
	faults    []error
}

func newStreamLedger(written []*ledger) *streamLedger {
	return &streamLedger{written: written, next: make([]int64, len(written)),
		committed: make([]int64, len(written)), seen: map[position]stamp{}}
}

func (l *streamLedger) fault(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.faults) < 10 {
		l.faults = append(l.faults, fmt.Errorf("stream group: "+format, args...))
	}
}

// work is a member that commits by hand, and reads on for a moment between two commits: with one
// for each poll it would fall behind for good on a slow disk.
func (l *streamLedger) work(ctx context.Context, g *pulsemq.GroupConsumer) {
	defer func() {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
		defer cancel()
		_ = g.Close(ending) // else its session ends
	}()
	for due := time.Now(); ; {
		records, err := g.Poll(ctx)
		for i := 0; i < len(records) && err == nil; i++ {
			err = l.given(&records[i])
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			l.fault("%w", err)
			return
		}
		if g.AckBatch(records); time.Now().Before(due) {
			continue
		}
		if last := &records[len(records)-1]; g.CommitRecord(ctx, last) == nil {
			l.mu.Lock()
			l.committed[last.Partition] = max(l.committed[last.Partition], last.Offset+1)
			l.mu.Unlock()
		}
		due = time.Now().Add(50 * time.Millisecond)
	}
}

// given takes a record: none is left out, none comes again behind its commit, and an offset means
// one message for everybody.
func (l *streamLedger) given(r *pulsemq.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := position{r.Partition, r.Offset}
	s, err := stampOf(r.Value)
	switch before, again := l.seen[at]; {
	case r.Offset > l.next[r.Partition]:
		return fmt.Errorf("%v comes, and offset %d was left out", at, l.next[r.Partition])
	case r.Offset < l.committed[r.Partition]:
		return fmt.Errorf("%v comes again, and %d was committed", at, l.committed[r.Partition])
	case again && before != s:
		return fmt.Errorf("%v was %v and is %v", at, before, s)
	}
	l.seen[at], l.next[r.Partition] = s, max(l.next[r.Partition], r.Offset+1)
	return err
}

// askLatest looks for stale answers: the latest offset is not below a record that was acknowledged
// before the question, nor the group's offset below a commit that was.
func (l *streamLedger) askLatest(ctx context.Context, admin *pulsemq.Admin) {
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		acked := make([]int, len(l.written))
		for i, w := range l.written {
			_, acked[i] = w.counts()
		}
		l.mu.Lock()
		committed := slices.Clone(l.committed)
		l.mu.Unlock()
		// no response is not stale
		latest, _ := admin.ListOffsets(ctx, streamTopic, pulsemq.OffsetLatest())
		for _, o := range latest {
			if o.Err == nil && o.Offset < int64(acked[o.Partition]) {
				l.fault("partition %d ends at %d after %d acknowledgements", o.Partition, o.Offset,
					acked[o.Partition])
			}
		}
		offsets, _ := admin.GroupOffsets(ctx, streamGroup)
		for _, o := range offsets {
			if o.Err == nil && max(o.Committed, 0) < committed[o.Partition] {
				l.fault("partition %d is at %d after a commit of %d", o.Partition, o.Committed,
					committed[o.Partition])
			}
		}
	}
}

// finalCheck waits until the group has read every acknowledged message at its offset. The writers
// must have stopped.
func (l *streamLedger) finalCheck(ctx context.Context, admin *pulsemq.Admin) error {
	err := process.Poll(ctx, auditWait, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, w := range l.written {
			for offset, s := range w.acked {
				if at := (position{w.partition, offset}); l.seen[at] != s && len(l.faults) == 0 {
					return process.Want(false, "the stream group was given %v at %v; acknowledged was %v; it has read up to %v",
						l.seen[at], at, s, l.next)
				}
			}
		}
		return nil
	})
	d, members := admin.DescribeGroup(ctx, streamGroup) // a new coordinator keeps the members
	if members == nil && len(d.Members) != 2 {
		members = fmt.Errorf("the stream group has the members %+v, want two", d.Members)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(append(l.faults, err, members)...)
}
