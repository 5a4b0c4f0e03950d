package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// overloadWait is the pause after the destination has rejected a batch for lack of memory.
const overloadWait = 20 * time.Millisecond

// write appends consecutive batches to the destination, and advances the partition's position as
// they are acknowledged.
func (m *Mirror) write(ctx context.Context, p *partition, batches []proto.Batch) error {
	if err := m.dropAgesBefore(ctx, p.topic, batches); err != nil {
		return err
	}
	for progress := time.Now(); len(batches) > 0; {
		request, cancel := m.request(ctx)
		n, err := m.admin.MirrorBatches(request, p.key.topic, p.topic.id, uint32(p.key.number), batches)
		cancel()
		if n > 0 {
			m.advance(p, batches[:n])
			batches, progress = batches[n:], time.Now()
		}
		switch code, _ := proto.CodeOf(err); {
		case err == nil:
		case code == proto.CodeOverloaded && time.Since(progress) < m.options.Timeout:
			core.Sleep(ctx, overloadWait)
		case code == proto.CodeBatchTooLarge || code == proto.CodeFrameTooLarge:
			halves, err := halve(batches[0], err)
			if err != nil {
				return permanent{err}
			}
			batches = slices.Concat(halves, batches[1:])
		case code == proto.CodeCorruptBatch || code == proto.CodeInvalidTimestamp ||
			code == proto.CodeUnsupportedCompression:
			return permanent{fmt.Errorf("the destination rejected the batch at offset %d: %w",
				batches[0].BaseOffset(), err)}
		default:
			if errors.Is(err, pulsemq.ErrInvalidRequest) || errors.Is(err, pulsemq.ErrUnknownTopic) {
				p.topic.stale.Store(true) // it was promoted, demoted or deleted
			}
			return fmt.Errorf("cannot write to the destination: %w", err)
		}
	}
	return nil
}

// halve splits a batch that is too large for the destination.
func halve(b proto.Batch, rejection error) ([]proto.Batch, error) {
	if b.Count() <= 1 {
		return nil, fmt.Errorf("the message at offset %d is too large for the destination: %w", b.BaseOffset(), rejection)
	}
	middle := b.BaseOffset() + (b.NextOffset()-b.BaseOffset())/2
	first, err := cut(b, b.BaseOffset(), middle)
	if err != nil {
		return nil, err
	}
	second, err := cut(b, middle, b.NextOffset())
	return []proto.Batch{first, second}, err
}

// advance records batches that the destination has acknowledged.
func (m *Mirror) advance(p *partition, batches []proto.Batch) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p.next, p.failures = batches[len(batches)-1].NextOffset(), 0
	if time.Since(p.progress.caughtUp) > max(p.topic.stored.ageStep, checkRounds*m.options.Interval) {
		p.topic.copiedLate = true
	}
	for _, b := range batches {
		p.blank = p.blank && b.Count() == 0
		m.totals.Messages += int64(b.Count())
		m.totals.Bytes += int64(len(b))
	}
}

// trim moves the destination's log start forward, unless that would delete kept history.
func (m *Mirror) trim(ctx context.Context, p *partition, start int64) error {
	if _, err := m.confirmMirror(ctx, p.topic); err != nil || !p.blank && m.keepsHistory(p.topic) {
		return err
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	moved, err := m.admin.DeleteRecords(ctx, p.key.topic, uint32(p.key.number), start)
	if err != nil {
		return fmt.Errorf("cannot move the destination's log start to offset %d: %w", start, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.start, p.trimmed = moved, start
	return nil
}
