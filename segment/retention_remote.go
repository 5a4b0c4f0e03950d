package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/object"
)

// Below the local segments, retention moves the log start by whole objects. It looks into the oldest
// page of the manifest for them, but never waits for the bucket: without that page, it moves by whole
// pages.

// remoteStart returns the offset at which the log should start, judging by the manifest alone.
func (s *retention) remoteStart(l *Log) core.Offset {
	o := &l.options
	if l.firstStored() <= l.start || l.offloadLimit() <= l.start ||
		o.RetentionNanos < 0 && o.RetentionBytes < 0 {
		l.retention.pages = nil
		return l.start
	}
	m, start, hold, sizeHold := l.manifest(), l.start, l.retentionHold(), l.sizeHold()
	entries := m.Entries.From(start)
	size := entries.RecordBytes() // from the first of entries to the end of the log
	// overhead is the part of size that doesn't count against jobs.
	jobHold, overhead := l.jobHold(), int64(0)
	if o.RetentionBytes >= 0 {
		local := s.recordBytesFrom(l, m.Next)
		size += local
		overhead = local - s.measuredRecordBytes(l.segments, m.Next)
	}
	for len(entries) > 0 {
		e := &entries[0]
		after := size - e.RecordBytes
		tooLarge := o.RetentionBytes >= 0 && after >= o.RetentionBytes && e.Next <= sizeHold &&
			(e.Next <= jobHold || after-overhead >= o.RetentionBytes)
		tooOld := o.RetentionNanos >= 0 && e.Next <= hold && s.age(e.LastAppendTime) > o.RetentionNanos
		if tooLarge || tooOld {
			start, size, entries = e.Next, after, entries[1:]
			continue
		}
		partlyTooLarge := o.RetentionBytes >= 0 && size > o.RetentionBytes && start < sizeHold
		partlyTooOld := o.RetentionNanos >= 0 && start < hold && s.age(e.FirstAppendTime) > o.RetentionNanos
		if !e.IsPage() || !partlyTooLarge && !partlyTooOld {
			break
		}
		entries = l.openPage(e).From(start)
		size = after + entries.RecordBytes()
	}
	return start
}

// recordBytesFrom estimates the size of the local records at and after an offset. As in targetStart,
// state frames count only with the part of them that exceeds the size limit.
func (s *retention) recordBytesFrom(l *Log, offset core.Offset) int64 {
	all := l.BytesFrom(offset)
	first := len(l.segments)
	for first > 0 && l.segments[first-1].next >= offset {
		first--
	}
	for _, g := range l.segments[first:] {
		all = max(all-(g.bytes()-g.measuredBytes()), 0)
	}
	stateFrames, known := s.stateFrameBytes(l.segments[first:])
	if !known {
		stateFrames = all
	}
	return max(all-min(stateFrames, l.options.RetentionBytes), 0)
}

// openedPage is a page of the manifest that retention has read.
type openedPage struct {
	name    object.Name
	entries object.Entries
}

// openPage returns the entries of a page, or nil if they are not available yet. The log keeps the
// last page of each level, so that the checks between two expirations download nothing.
func (l *Log) openPage(e *object.Entry) object.Entries {
	pages := &l.retention.pages
	for len(*pages) < int(e.Level) {
		*pages = append(*pages, openedPage{})
	}
	page := &(*pages)[e.Level-1]
	if page.name != e.Name {
		entries, ok := l.owner.(TieredOwner).RemotePage(e)
		if !ok {
			return nil
		}
		*page = openedPage{e.Name, entries}
	}
	return page.entries
}
