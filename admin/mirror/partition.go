package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	retryWaitMin = 50 * time.Millisecond
	retryWaitMax = 5 * time.Second
	// quietFailures is how many consecutive failures are normal during a leader change.
	quietFailures = 3
)

// partition is one partition that is being mirrored. Mirror.mu guards its fields. One goroutine at a
// time claims it by setting busy. Only that goroutine changes start, next, tail, blank, failures and
// warnedOfTombstones, so it may read them without the lock.
type partition struct {
	key   partitionKey
	topic *topic

	leader    leader
	watermark int64 // the source's high watermark, or -1 if unknown

	progress           progress
	blank              bool // the destination has no messages
	warnedOfTombstones bool

	busy        bool
	positioned  bool  // start, next and tail were read from the destination since the last failure
	seen        bool  // it has been positioned before
	fetched     bool  // a fetch has been copied without an error
	start, next int64 // the destination's log start and end
	trimmed     int64 // by this process; the destination's own retention can move start without a trim
	tail        *tail // not yet compared with the source, or nil
	served      int64 // the value of Mirror.served when it last got data

	err      error // why the last attempt failed
	stopped  bool  // the error is permanent
	failures int   // since it last advanced or was caught up; reading the tail again doesn't show that later reads work
	retryAt  time.Time

	// The source's states when they were last copied.
	jobs        map[string]*jobs // by group
	deadLetters []pulsemq.DeadLetterRange

	archives    map[string]*archives // by group
	skippedTo   int64                // the end of the last offsets that the source deleted before they were copied
	jobsChecked bool                 // a round has looked for queue groups, so hasJobs is known
	hasJobs     bool
	jobsStart   int64 // if hasJobs is set, the destination needs the messages from here on
}

// permanent marks an error that a retry cannot fix.
type permanent struct{ error }

func (e permanent) Unwrap() error { return e.error }

// fetchOffset returns the offset at which the next fetch begins.
func (p *partition) fetchOffset() int64 {
	if p.tail != nil {
		return p.tail.first()
	}
	return p.next
}

// position finds out where a partition continues. If the source's log begins after the end of the
// destination's, it skips the offsets in between.
func (m *Mirror) position(ctx context.Context, p *partition) error {
	request, cancel := m.request(ctx)
	defer cancel()
	start, next, err := m.destinationBounds(request, p.key)
	if err != nil {
		return err
	}
	starts, err := m.source.offsets(request, logStart, p.key)
	if err != nil {
		return err
	}
	sourceStart := starts[p.key]
	if sourceStart > offsetMax {
		return permanent{fmt.Errorf("the source's log starts at offset %d, but the limit is %d", sourceStart, offsetMax)}
	}
	var t *tail
	if from := max(start, sourceStart); from < next {
		if t, err = m.readTail(request, p.key, from, next); err != nil {
			return err
		}
	}
	m.mu.Lock()
	overtaken := sourceStart > next && (next > 0 || p.seen)
	p.start, p.next, p.tail, p.positioned, p.seen = start, next, t, true, true
	if p.blank = start == next; sourceStart > next {
		p.skippedTo = sourceStart
	}
	m.mu.Unlock()
	if sourceStart <= next {
		return nil
	}
	// Without --keep-history, the destination deletes its older messages too, and is an exact copy again.
	if overtaken && m.keepsHistory(p.topic) {
		if err := m.noteDivergence(ctx, p, fmt.Sprintf("the kept history lacks offsets %d to %d, because the source deleted them before they were copied",
			next, sourceStart-1), false); err != nil {
			return err
		}
	}
	if err := m.write(ctx, p, appendGap(nil, next, sourceStart)); err != nil {
		return err
	}
	if overtaken {
		m.reportMissed(p, next, sourceStart)
	}
	if p.blank {
		return m.trim(ctx, p, sourceStart)
	}
	return nil
}

func (m *Mirror) reportMissed(p *partition, from, next int64) {
	m.options.Log.Warn("the source deleted messages before they were copied; raise its retention, or keep the mirror running",
		"topic", p.key.topic, "partition", p.key.number, "first_offset", from, "last_offset", next-1)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.totals.Missed += next - from
}

// destinationBounds returns a partition's log start and high watermark. The log may have more
// batches that are not durable yet. Sending those again is harmless.
func (m *Mirror) destinationBounds(ctx context.Context, key partitionKey) (start, next int64, err error) {
	var bounds [2]int64
	for i, spec := range []pulsemq.OffsetSpec{pulsemq.OffsetEarliest(), pulsemq.OffsetLatest()} {
		found, err := m.admin.ListOffsets(ctx, key.topic, spec, uint32(key.number))
		if err == nil {
			bounds[i], err = found[0].Offset, found[0].Err
		}
		if err != nil {
			return 0, 0, fmt.Errorf("cannot read the destination's offsets: %w", err)
		}
	}
	return bounds[0], bounds[1], nil
}

// copy writes a partition's part of a fetch response to the destination.
func (m *Mirror) copy(ctx context.Context, p *partition, fetched *kmsg.FetchResponseTopicPartition) error {
	if err := kerr.ErrorForCode(fetched.ErrorCode); errors.Is(err, kerr.OffsetOutOfRange) {
		return cmp.Or(m.checkSourceEnd(ctx, p), errors.New("the source no longer has the offset that the mirror needs"))
	} else if err != nil {
		return fmt.Errorf("cannot fetch from the source: %w", err)
	}
	deadLetters := hasDeadLetters(fetched.RecordBatches) // committedBatches removes the evidence
	batches, next, invalid := committedBatches(fetched.RecordBatches, fetched.AbortedTransactions)
	if p.tail != nil {
		if err := m.compareTail(ctx, p, fetched, batches, next); err != nil {
			return err
		}
	}
	covering, err := cover(batches, p.next, next)
	if err != nil {
		return permanent{err}
	}
	if err := m.checkTombstones(ctx, p, fetched.RecordBatches, next); err != nil {
		return err
	}
	if len(covering) > 0 {
		if err := m.protect(ctx, p, deadLetters); err != nil {
			return err
		}
	}
	if err := m.write(ctx, p, covering); err != nil {
		return err
	}
	if invalid != nil {
		return permanent{invalid}
	}
	if start := m.trimOffset(p, fetched); start > p.trimmed {
		return m.trim(ctx, p, start)
	}
	return nil
}

// trimOffset returns the log start that the destination should have at least.
func (m *Mirror) trimOffset(p *partition, fetched *kmsg.FetchResponseTopicPartition) int64 {
	if fetched.LogStartOffset <= p.trimmed || m.mode != modeRun || p.tail != nil || m.keepsHistory(p.topic) {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !p.jobsChecked {
		return 0
	}
	if p.hasJobs {
		return min(fetched.LogStartOffset, p.next, p.jobsStart)
	}
	return min(fetched.LogStartOffset, p.next)
}

// release ends a claim on a partition. After an error, the partition is positioned again.
func (m *Mirror) release(ctx context.Context, p *partition, err error) {
	if ctx.Err() != nil && !errors.As(err, &permanent{}) {
		err = nil // the mirror is exiting, which has interrupted its requests
	}
	if errors.As(err, &divergence{}) {
		// After any other failure, storeFindings tries again.
		if failure := m.noteDivergence(ctx, p, errorText(err), true); errors.Is(failure, errNoLongerMirror) {
			err = failure
		}
	}
	m.mu.Lock()
	p.busy, p.err = false, err
	if err == nil {
		p.fetched = p.fetched || ctx.Err() == nil
	} else {
		p.positioned, p.stopped = false, errors.As(err, &permanent{})
		p.retryAt = time.Now().Add(min(retryWaitMin<<min(p.failures, 10), retryWaitMax))
		p.failures++
	}
	stopped, failures := p.stopped, p.failures
	m.mu.Unlock()
	switch {
	case err == nil || ctx.Err() != nil:
	case stopped:
		m.options.Log.Error("stopped mirroring a partition", "topic", p.key.topic, "partition", p.key.number, "error", err)
	case failures > quietFailures && !p.topic.stale.Load():
		m.warn("cannot mirror a partition; retrying", err, "topic", p.key.topic, "partition", p.key.number)
	}
}
