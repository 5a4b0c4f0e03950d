package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// readFaults affect the reads of one ended segment. The other segments stay readable.
var readFaults = []diskFault{
	{"read-error", "EIO on every read of one segment",
		func(ctx context.Context, p *plan) error { return p.failReads(ctx) }},
	{"read-flip", "one bit wrong in some of the reads of one segment",
		func(ctx context.Context, p *plan) error { return p.flipReads(ctx) }},
}

// oldSegment is a segment behind which its partition has others.
type oldSegment struct {
	ledger *ledger
	path   string // within the disk
	base   int64
	next   int64 // the next segment's base
}

// oldSegments are those of topics from which nothing is removed.
func (p *plan) oldSegments(ctx context.Context) (found []oldSegment, err error) {
	for i := range p.workload.roles {
		r := &p.workload.roles[i]
		if r.trims || r.keys > 0 || r.config["retention.bytes"] != "" ||
			r.config["durability"] != "" {
			continue
		}
		d, err := p.workload.client.Admin().DescribeTopic(ctx, r.name)
		if err != nil {
			return nil, err
		}
		for _, l := range p.workload.ledgers[r.name] {
			dir := filepath.Join(p.dataRoot(), "data", "topics", d.ID.String(),
				strconv.Itoa(int(l.partition)))
			entries, err := os.ReadDir(dir)
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				return nil, err
			}
			var logs []oldSegment
			for _, e := range entries { // sorted by their names, and so by their offsets
				base, _, ok := strings.Cut(e.Name(), "-")
				if !ok || filepath.Ext(e.Name()) != ".log" {
					continue
				}
				s := oldSegment{ledger: l, path: "/" + d.ID.String() + "/" +
					strconv.Itoa(int(l.partition)) + "/" + e.Name()}
				if s.base, err = strconv.ParseInt(base, 10, 64); err != nil {
					return nil, err
				}
				if n := len(logs); n > 0 {
					logs[n-1].next = s.base
				}
				logs = append(logs, s)
			}
			if len(logs) > 1 {
				found = append(found, logs[:len(logs)-1]...)
			}
		}
	}
	return found, nil
}

// anOldSegment waits until there is one, and chooses.
func (p *plan) anOldSegment(ctx context.Context) (oldSegment, error) {
	var segments []oldSegment
	if err := process.Poll(ctx, ruleWait, func() (err error) {
		segments, err = p.oldSegments(ctx)
		return cmp.Or(err, process.Want(len(segments) > 0, "no partition has a second segment"))
	}); err != nil {
		return oldSegment{}, err
	}
	return segments[p.random.IntN(len(segments))], nil
}

// armColdSegment restarts the broker to empty its cache, and then arms a rule for an ended segment.
func (p *plan) armColdSegment(ctx context.Context, rule string) (s oldSegment, mark logMark, err error) {
	if err := p.process.Terminate(); err != nil {
		return s, mark, err
	}
	if err := p.start(); err != nil {
		return s, mark, err
	}
	if s, err = p.anOldSegment(ctx); err != nil {
		return s, mark, err
	}
	if mark, err = p.markLog(); err != nil {
		return s, mark, err
	}
	_, err = p.disk.arm("%s %s", rule, s.path)
	return s, mark, err
}

// failReads expects STORAGE_ERROR while the disk fails, and every record afterward.
func (p *plan) failReads(ctx context.Context) error {
	s, mark, err := p.armColdSegment(ctx, "fail read 1+ EIO")
	if err != nil {
		return err
	}
	inside, after := p.fetchAt(ctx, s.ledger, s.base), p.fetchAt(ctx, s.ledger, s.next)
	switch counts, err := p.disk.disarm(); {
	case err != nil:
		return err
	case inside == nil && len(counts) == 0:
		return fmt.Errorf("%w for %s while the partition was read", errNotHit, s.path)
	case !errors.Is(inside, proto.ErrStorageError):
		return fmt.Errorf("a fetch from %s returned %v, want STORAGE_ERROR", s.path, inside)
	case after != nil:
		return fmt.Errorf("a fetch after %s: %w", s.path, after)
	}
	records, gaps, err := p.readThrough(ctx, s.ledger)
	if err != nil {
		return err
	}
	if len(gaps) > 0 {
		return fmt.Errorf("offsets %v are reported as corrupt after the disk has recovered", gaps)
	}
	return errors.Join(s.hold(records, nil), p.surfaced(mark, s.path[1:]), p.process.Alive())
}

// fetchAt returns the error of a fetch. Unlike a consumer, it retries only while the broker is overloaded.
func (p *plan) fetchAt(ctx context.Context, l *ledger, offset int64) (rejection error) {
	p.workload.resting.Store(true)
	defer p.workload.resting.Store(false)
	topic, err := p.prober.Admin().DescribeTopic(ctx, l.topic)
	if err != nil {
		return err
	}
	request := &proto.FetchRequest{TopicID: topic.ID, Partition: l.partition, Offset: offset,
		LeaderEpoch: -1, LastEpoch: -1, MaxRecords: 1}
	err = process.Poll(ctx, ruleWait, func() error {
		rejection = askOnce(p.process.Address, request)
		return process.Want(!errors.Is(rejection, proto.ErrOverloaded), "the broker is overloaded")
	})
	return cmp.Or(err, rejection)
}

// flipReads expects each record to be either correct or in a reported corrupt range.
func (p *plan) flipReads(ctx context.Context) error {
	s, mark, err := p.armColdSegment(ctx, fmt.Sprintf("flip read 500%%%d", p.random.Uint32()))
	if err != nil {
		return err
	}
	records, gaps, err := p.readThrough(ctx, s.ledger)
	_, disarm := p.disk.disarm()
	if err := errors.Join(err, disarm); err != nil {
		return err
	}
	if err := s.hold(records, gaps); err != nil {
		return fmt.Errorf("reads of %s: %w", s.path, err)
	}
	if len(gaps) > 0 {
		if err := p.surfaced(mark, s.path[1:]); err != nil {
			return err
		}
		// The broker reports a range as corrupt until it has read the range correctly, even if the
		// file itself is intact. Later checks must therefore accept these gaps.
		s.ledger.mu.Lock()
		s.ledger.hurt = true
		s.ledger.mu.Unlock()
	}
	return p.process.Alive()
}

// hold says what was wrong with reading a partition while one segment of it was failing.
func (s *oldSegment) hold(records []found, gaps []gap) error {
	for _, g := range gaps {
		if g.base < s.base || g.next > s.next || g.base >= g.next {
			return fmt.Errorf("offsets [%d, %d) are called damaged; only [%d, %d) could not be read",
				g.base, g.next, s.base, s.next)
		}
	}
	at := map[int64]stamp{}
	for _, r := range records {
		if r.err != nil {
			return fmt.Errorf("offset %d: %w", r.offset, r.err)
		}
		at[r.offset] = r.stamp
	}
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	last := int64(0)
	if len(records) > 0 {
		last = records[len(records)-1].offset
	}
	for offset, want := range s.ledger.acked {
		got, ok := at[offset]
		named := false
		for _, g := range gaps {
			named = named || g.base <= offset && offset < g.next
		}
		if ok && got != want || !ok && !named && offset < last {
			return fmt.Errorf("offset %d holds %v (there: %v, called damaged: %v); acknowledged there was %v",
				offset, got, ok, named, want)
		}
	}
	return nil
}

// readThrough reads a partition to its end, on behind what is called corrupt. The load rests
// meanwhile: while it takes whatever memory comes free, a reader of old records is told OVERLOADED
// again and again.
func (p *plan) readThrough(ctx context.Context, l *ledger) (records []found, gaps []gap,
	err error) {
	ctx, cancel := context.WithTimeout(ctx, auditWait)
	defer cancel()
	p.workload.resting.Store(true)
	defer p.workload.resting.Store(false)
	k, err := p.prober.NewConsumer(pulsemq.ConsumerStopAtEnd(), pulsemq.ConsumerSkipCorrupt(true))
	if err != nil {
		return nil, nil, err
	}
	defer k.Close()
	if err := k.AssignPartition(ctx, l.topic, l.partition, pulsemq.StartOffset(0)); err != nil {
		return nil, nil, err
	}
	for r, err := range k.Records(ctx) {
		var about *pulsemq.PartitionError
		if errors.As(err, &about) && !about.Stopped && errors.Is(err, pulsemq.ErrCorruptRecord) {
			gaps = append(gaps, gap{about.Base, about.Next})
			continue
		}
		if err != nil {
			return records, gaps, fmt.Errorf("read %s/%d: %w", l.topic, l.partition, err)
		}
		s, err := stampOf(r.Value)
		records = append(records, found{r.Offset, s, err})
	}
	return records, gaps, nil
}
