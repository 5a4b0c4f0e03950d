package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// A bad controller or cable can return wrong bytes for data that is intact. A range that fails its checksum is
// therefore reported at once, but is only a suspect until its rereads have confirmed it (ADR 6). Until then, nothing
// may be skipped or deleted because of it. Each check reads the whole range, and the parts that read correctly are forgotten.

const msgCorruptionGone = "messages that looked corrupt are intact; the disk has returned wrong bytes"

// suspectOffsets identifies an unconfirmed CorruptRange. A range that is merged or split gets a new identity, so its wait
// starts over.
type suspectOffsets struct {
	log       *Log
	suspicion uint64
}

// position returns the range's position in its log's list, or -1 if it has been merged or removed.
func (u suspectOffsets) position() int {
	return slices.IndexFunc(u.log.corruptRanges, func(d CorruptRange) bool { return d.suspicion == u.suspicion })
}

// beginRereads makes a range a suspect.
func (s *environment) beginRereads(l *Log, d *CorruptRange) {
	k := &s.readFailures.corruption
	k.suspicions++
	d.suspicion = k.suspicions
	u := suspectOffsets{l, d.suspicion}
	k.suspects.Fail(u, s.mono)
	k.suspects.Follow(u, l.scrub.lastLoss, s.mono)
}

// awaitConfirmation returns ErrReadFailed if a range that overlaps or touches the offsets [first, next] is unconfirmed.
func (l *Log) awaitConfirmation(first, next core.Offset) error {
	for _, d := range l.corruptRanges {
		if d.unconfirmed() && d.Start <= next && first <= d.Next {
			return fmt.Errorf("%w offsets [%d, %d) correctly, and they are being checked: %v", ErrReadFailed, d.Start, d.Next, d.Cause)
		}
	}
	return nil
}

// confirmedOnly replaces a read's CorruptError with ErrReadFailed until the corruption is confirmed.
func (s *environment) confirmedOnly(r *Read, err error) error {
	corrupt, ok := err.(*CorruptError)
	if !ok || r.rereads {
		return err
	}
	if corrupt.Cause == errMarkerLost { // the marker comes later
		return cmp.Or(r.Log.awaitConfirmation(corrupt.Start, r.Log.end), s.awaitRebuilds(r.Log.segments...), err)
	}
	return cmp.Or(r.Log.awaitConfirmation(corrupt.Start, corrupt.Next), err)
}

// corruptionCheck rereads a shard's unconfirmed ranges, one at a time, in the way that a consumer would.
type corruptionCheck struct {
	store      *Store
	suspects   suspect.Table[suspectOffsets]
	suspicions uint64 // how many ranges have become suspects

	current suspectOffsets     // zero unless a range is being read
	offsets format.OffsetRange // of current
	failed  OffsetSet          // the parts of current that have failed in this check
	read    Read
}

// checkCorruption starts the rereads that are due.
func (s *Store) checkCorruption() {
	s.indexes.rebuildSuspects()
	if k := &s.readFailures.corruption; k.current.log == nil {
		k.store = s
		k.advance(0)
	}
}

// selectNext selects a range whose reread is due, and reports whether there is one.
func (k *corruptionCheck) selectNext() bool {
	for {
		u, due := k.suspects.Next(k.store.mono)
		if !due {
			return false
		}
		if i := u.position(); i >= 0 && u.log.state != logDropped {
			k.current, k.offsets, k.failed = u, u.log.corruptRanges[i].offsets(), nil
			return true
		}
		k.suspects.Forget(u)
	}
}

// advance checks ranges until it has to wait for the disk. The current range has been read below from.
func (k *corruptionCheck) advance(from core.Offset) {
	for s := k.store; k.current.log != nil || k.selectNext(); {
		start, next := k.offsets.First, k.offsets.Next
		switch l := k.current.log; {
		case s.stopping || l.state == logDropped || l.swapping():
			from = k.abandon()
		case start == next || next <= l.LocalStart(): // a read can't verify entries without offsets, or deleted ones
			k.failed = OffsetSet{k.offsets}
			from = k.conclude()
		case from >= next:
			from = k.conclude()
		default:
			from = max(from, start, l.LocalStart())
			k.read = Read{Log: l, Offset: from, Next: from, Limit: next, BytesMax: readBytesMin, Owner: k, Internal: true, rereads: true}
			if !s.reads.begin(&k.read, next) {
				return
			}
			from = k.readEnded()
		}
	}
}

// ReadDone continues the checks.
func (k *corruptionCheck) ReadDone(*Read) { k.advance(k.readEnded()) }

// readEnded releases the read, and returns the argument for advance.
func (k *corruptionCheck) readEnded() core.Offset {
	r := &k.read
	r.Log = nil
	defer r.Release()
	switch corrupt, ok := errors.AsType[*CorruptError](r.Err); {
	case ok:
		return k.addFailure(r.Offset, max(corrupt.Next, r.Offset+1))
	case errors.Is(r.Err, fs.ErrNotExist):
		return k.addFailure(r.Offset, k.offsets.Next)
	case r.Err != nil:
		return k.abandon()
	case r.Next == r.Offset: // a batch crosses the end of the range
		return k.addFailure(r.Offset, k.offsets.Next)
	}
	return r.Next
}

// addFailure records that the offsets [first, next) have failed in this check. It returns the argument for advance.
func (k *corruptionCheck) addFailure(first, next core.Offset) core.Offset {
	if first <= k.current.log.LocalStart() && len(k.failed) == 0 {
		first = k.offsets.First // the deleted offsets were not read, so they don't count as intact
	}
	next = min(next, k.offsets.Next)
	if last := len(k.failed) - 1; last >= 0 && k.failed[last].Next == first {
		k.failed[last].Next = next
	} else {
		k.failed = append(k.failed, format.OffsetRange{First: first, Next: next})
	}
	return next
}

// abandon ends the check of a range without a result. It returns the argument for advance.
func (k *corruptionCheck) abandon() core.Offset {
	k.current = suspectOffsets{}
	return 0
}

// conclude ends the check of a range that was read to its end. It returns the argument for advance.
func (k *corruptionCheck) conclude() core.Offset {
	s, u, l := k.store, k.current, k.current.log
	k.current = suspectOffsets{}
	i := u.position()
	if i < 0 || l.corruptRanges[i].offsets() != k.offsets { // it was merged, removed or truncated during the check
		return 0
	}
	if len(k.failed) != 1 || k.failed[0] != k.offsets {
		k.suspects.Forget(u)
		k.keepFailedParts(l, i)
		return 0
	}
	d := &l.corruptRanges[i]
	if d.proof = k.suspects.Fail(u, s.mono); d.proof.Proven() {
		k.suspects.Forget(u)
		if d.suspicion = 0; max(d.Start, l.LocalStart()) < d.Next {
			l.scrub.lastLoss = d.proof
		}
	}
	return 0
}

// keepFailedParts replaces a log's i-th range with a new suspect for each part that has failed.
func (k *corruptionCheck) keepFailedParts(l *Log, i int) {
	s, d := k.store, l.corruptRanges[i]
	intact := OffsetsIn(d.Start, d.Next).Without(k.failed)
	s.log.Warn(msgCorruptionGone, append(l.logAttrs(), "offsets", intact.String(), "file", d.File)...)
	parts := make([]CorruptRange, len(k.failed))
	for n, failed := range k.failed {
		parts[n] = CorruptRange{Start: failed.First, Next: failed.Next, File: d.File, FoundAt: d.FoundAt, Cause: d.Cause}
		s.beginRereads(l, &parts[n])
	}
	l.corruptRanges = slices.Replace(l.corruptRanges, i, i+1, parts...)
	if len(parts) == 0 {
		s.scrubber.requestLog(l) // this also evicts them from the page cache
	}
}
