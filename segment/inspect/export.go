package inspect

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"path"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// ExportOptions selects the batches to export.
type ExportOptions struct {
	Partition core.PartitionID
	From      core.Offset
	// Undecided includes the transactions whose outcome the replica doesn't have.
	Undecided bool
	// Quarantined is a directory, relative to the data directory, that is read instead of the current replica.
	Quarantined string
}

// ExportSummary counts what Export has left out.
type ExportSummary struct {
	// Start is above ExportOptions.From if the replica no longer has the records before it.
	Start core.Offset
	// Aborted and Undecided count the records of transactions that were aborted or are still open.
	Aborted, Undecided int64
	// Problems lists the corruption that may have cost records.
	Problems []string
}

// Export passes a replica's batches to each, in order, starting with the batch that contains
// the first offset. It reads the segments and the journal of a stopped broker, and changes nothing.
// It leaves out truncated entries and transactions that have not committed, and continues past
// corruption. A batch is valid only during the call.
func Export(files, journalFiles core.FS, o ExportOptions, each func(proto.Batch) error) (ExportSummary, error) {
	e := &exporter{files: files, id: o.Partition, from: o.From, undecided: o.Undecided,
		runs: map[core.ProducerID][]endedRun{}}
	e.segments.Location = &replay.Location{Files: files}
	defer e.source.Close()
	defer e.segments.Close()
	steps := []func() error{func() error { return e.readJournal(journalFiles) }, e.readSegments}
	if o.Quarantined != "" {
		steps = []func() error{func() error { return e.readQuarantined(o.Quarantined) }}
	}
	for _, step := range append(steps, e.selectFrames, e.readMarkers, func() error { return e.emit(each) }) {
		if err := step(); err != nil {
			return e.summary, err
		}
	}
	e.summary.Start = e.from
	return e.summary, nil
}

type exporter struct {
	files     core.FS
	id        core.PartitionID
	from      core.Offset
	undecided bool
	summary   ExportSummary

	source      replay.Source // reads from the journal's directory
	segments    replay.Source // reads from the data directory
	indexBefore core.Index    // the index before the last segment
	durable     core.Index    // the highest index that is known to have been durable
	journal     *replay.Partition
	found       bool // the journal or a segment knows the partition
	frames      []exportedFrame
	// compactedNext is the index below which the log is compacted, so that gaps are normal.
	compactedNext core.Index

	runs map[core.ProducerID][]endedRun // in offset order
}

// exportedFrame is the location of a log entry.
type exportedFrame struct {
	replay.Frame
	segment string // "" if it is in the journal
}

// endedRun is a transaction's work in the partition.
type endedRun struct {
	format.AbortedRange
	committed bool
}

func (e *exporter) problemf(text string, args ...any) {
	e.summary.Problems = append(e.summary.Problems, fmt.Sprintf(text, args...))
}

// findJournal reads the journals of all shards, and returns the one that is responsible for the partition. Another
// journal's faults matter only if none has the partition, because they may have destroyed its records.
func (e *exporter) findJournal(locations []*replay.Location) (*replay.Journal, error) {
	journals := make([]*replay.Journal, len(locations))
	var unreadable error
	for shard, location := range locations {
		journal, err := replay.Read(location, 0, slog.New(slog.DiscardHandler))
		if err != nil {
			journal, unreadable = new(replay.Journal), err
		}
		maps.DeleteFunc(journal.Partitions, func(id core.PartitionID, _ *replay.Partition) bool { return id != e.id })
		journals[shard] = journal
	}
	shard, found := replay.Owners(journals)[e.id]
	relevant := journals
	if found {
		relevant = journals[shard : shard+1]
	} else if unreadable != nil {
		return nil, unreadable
	}
	if slices.ContainsFunc(relevant, func(j *replay.Journal) bool { return j.Corruptions > 0 || j.CheckLengths() != nil }) {
		e.problemf("the journal is corrupt")
	}
	e.source.Location = locations[shard]
	return journals[shard], nil
}

func (e *exporter) readJournal(journalFiles core.FS) error {
	directoryID, _, err := format.ReadIdentity(e.files)
	if err != nil {
		return fmt.Errorf("this is not a data directory, or its %s/ is corrupt: %w", format.MetaDir, err)
	}
	layout, err := format.ReadLayout(e.files, directoryID)
	if err != nil {
		return err
	}
	locations := make([]*replay.Location, len(layout.Journals))
	for shard, listed := range layout.Journals {
		locations[shard] = &replay.Location{Files: journalFiles, DirectoryID: directoryID, Layout: layout.Number,
			Shard: core.ShardID(shard), Listed: listed}
	}
	journal, err := e.findJournal(locations)
	if err != nil {
		return err
	}
	e.journal, e.found = journal.Partitions[e.id]
	switch {
	case !e.found:
		e.journal = new(replay.Partition)
	case e.journal.Unknown != nil:
		return e.journal.Unknown
	case e.journal.Checkpoint.Flags&format.CheckpointDropped != 0:
		return fmt.Errorf("the replica of partition ID %d was deleted, or is being replaced by a copy", e.id)
	}
	e.from = max(e.from, e.journal.Checkpoint.LogStart)
	held, err := listIfExists(e.files, format.QuarantinedFramesDir)
	for _, f := range held {
		if id, _, ok := format.ParseQuarantinedName(f.Name); ok && id == e.id {
			e.found = true
			e.problemf("%s has journal entries that can't be exported", path.Join(format.QuarantinedFramesDir, f.Name))
		}
	}
	return err
}

func listIfExists(files core.FS, dir string) ([]core.DirEntry, error) {
	entries, err := files.List(dir)
	return entries, format.IgnoreMissing(err)
}

// readSegments looks for the partition's directory, which only its segments' headers identify.
func (e *exporter) readSegments() error {
	topics, err := listIfExists(e.files, format.TopicsDir)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if !topic.IsDir {
			continue
		}
		partitions, err := e.files.List(path.Join(format.TopicsDir, topic.Name))
		if err != nil {
			return err
		}
		for _, p := range partitions {
			if !p.IsDir {
				continue
			}
			if err := e.readDir(path.Join(format.TopicsDir, topic.Name, p.Name)); err != nil {
				return err
			}
		}
	}
	if !e.found {
		return fmt.Errorf("the directory has no replica of partition ID %d", e.id)
	}
	return nil
}

// readQuarantined reads the segments of a former replica. The journal describes its successor.
func (e *exporter) readQuarantined(dir string) error {
	e.journal = new(replay.Partition)
	if err := e.readDir(dir); err != nil || e.found {
		return err
	}
	return fmt.Errorf("%s has no segments of partition ID %d", dir, e.id)
}

// readDir scans a directory's segments, if they are the partition's.
func (e *exporter) readDir(dir string) error {
	entries, err := e.files.List(dir)
	if err != nil {
		return err
	}
	var headers []format.FileHeader
	var unusable []string
	for _, entry := range entries {
		if _, _, extension, ok := format.ParseSegmentName(entry.Name); !ok || extension != format.LogExtension {
			continue
		}
		name := path.Join(dir, entry.Name)
		switch h, err := format.ReadFileHeader(e.files, name); {
		case err == nil && h.Partition != e.id && len(headers) == 0:
			return nil
		case err == nil && h.Partition == e.id && name == segmentPath(dir, &h):
			headers = append(headers, h)
		default:
			unusable = append(unusable, name)
		}
	}
	if len(headers) == 0 {
		return nil // if the segments were this partition's, selectFrames finds the gap
	}
	e.found = true
	for _, name := range unusable {
		e.problemf("%s has no usable header", name)
	}
	var live []format.FileHeader
	for i, superseded := range format.SupersededSegments(headers) {
		if !superseded {
			live = append(live, headers[i])
			e.compactedNext = max(e.compactedNext, headers[i].ReplacesNext)
		}
	}
	slices.SortFunc(live, func(a, b format.FileHeader) int {
		return cmp.Or(cmp.Compare(a.BaseIndex, b.BaseIndex), cmp.Compare(a.Segment, b.Segment))
	})
	e.from = max(e.from, live[0].BaseOffset) // older records were deleted, or are in the bucket
	e.indexBefore = live[len(live)-1].BaseIndex - 1
	for i := range live {
		end := core.Index(math.MaxInt64)
		if i+1 < len(live) {
			if end = live[i+1].BaseIndex; live[i+1].BaseOffset < e.from {
				continue
			}
		}
		if err := e.scanSegment(segmentPath(dir, &live[i]), &live[i], end); err != nil {
			return err
		}
	}
	return nil
}

func segmentPath(dir string, h *format.FileHeader) string {
	return path.Join(dir, format.SegmentName(h.BaseOffset, h.Segment)+format.LogExtension)
}

// scanSegment collects a segment's entries below the index at which the next segment begins.
func (e *exporter) scanSegment(name string, header *format.FileHeader, end core.Index) error {
	f, size, err := format.OpenSized(e.files, name)
	if err != nil {
		return err
	}
	defer f.Close()
	var s format.Scanner
	if err := s.Open(f, size, header); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	s.Skip = format.EverySector()
	err = s.Scan(func(h *format.FrameHeader, _ []byte) error {
		if format.FrameIndexed(h.Kind) && h.Index < end {
			e.frames = append(e.frames, exportedFrame{segment: name, Frame: replay.Frame{Index: h.Index,
				Generation: h.Generation, Base: h.BaseOffset, Span: h.Span, Bytes: h.Bytes, Flags: h.Flags,
				Kind: h.Kind, Position: s.Position}})
		} else if h.Kind == format.FrameWriteMark {
			e.recordDurable(h.Index, h.Generation)
		}
		return nil
	})
	// In other segments, corruption shows as a gap in the offsets.
	if s.SkipError() != nil || header.ReplacesNext > 0 && (len(s.Holes) > 0 || s.Torn) {
		e.problemf("%s is corrupt", name)
	}
	return err
}

// selectFrames keeps the newest intact copy of each entry, and reports missing entries.
func (e *exporter) selectFrames() error {
	for _, f := range e.journal.Frames {
		if f.Index >= e.compactedNext && !f.Bad {
			e.frames = append(e.frames, exportedFrame{Frame: f})
		}
	}
	e.frames = slices.DeleteFunc(e.frames, func(f exportedFrame) bool {
		return e.journal.Discarded(f.Index, f.Generation)
	})
	slices.SortStableFunc(e.frames, func(a, b exportedFrame) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(b.Generation, a.Generation))
	})
	e.frames = slices.CompactFunc(e.frames, func(a, b exportedFrame) bool { return a.Index == b.Index })

	next, last := e.from, e.indexBefore
	for _, f := range e.frames {
		if f.Base > next && f.Index > e.compactedNext {
			e.problemf("offsets [%d, %d) are missing", next, f.Base)
		}
		next, last = max(next, f.Next()), max(last, f.Index)
	}
	e.recordDurable(e.journal.Mark.Durable, e.journal.Mark.Generation)
	c := &e.journal.Checkpoint
	if e.recordDurable(max(c.Durable, c.Sealed.Index), c.Generation); last < e.durable {
		e.problemf("the log's end is missing, from offset %d on", next)
	}
	return nil
}

func (e *exporter) recordDurable(index core.Index, generation core.Generation) {
	e.durable = max(e.durable, e.journal.ValidUpTo(index, generation))
}

// read returns an entry's payload.
func (e *exporter) read(f *exportedFrame) ([]byte, error) {
	source := &e.source
	if f.segment != "" {
		source = &e.segments
	}
	_, raw, err := source.Frame(&f.Frame, f.segment)
	if err != nil {
		return nil, err
	}
	return raw[format.FrameHeaderBytes:], nil
}

// readMarkers finds out how the transactions have ended.
func (e *exporter) readMarkers() error {
	for i := range e.frames {
		if e.frames[i].Kind != format.FrameMarker {
			continue
		}
		var m format.Marker
		payload, err := e.read(&e.frames[i])
		if err == nil {
			err = m.Parse(payload)
		}
		if err != nil {
			return err
		}
		for _, r := range m.Runs() {
			e.runs[r.Producer] = append(e.runs[r.Producer], endedRun{r, m.Commit})
		}
	}
	return nil
}

func (e *exporter) emit(each func(proto.Batch) error) error {
	for i := range e.frames {
		f := &e.frames[i]
		if f.Kind != format.FrameData || f.Next() <= e.from {
			continue
		}
		payload, err := e.read(f)
		if err != nil {
			return err
		}
		err = format.EachBatch(payload, func(_ int, b proto.Batch) error {
			if b.Count() == 0 || core.Offset(b.NextOffset()) <= e.from || e.hides(f, b) {
				return nil
			}
			return each(b)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// hides reports whether a batch belongs to a transaction that has not committed, and counts it.
func (e *exporter) hides(f *exportedFrame, b proto.Batch) bool {
	producer, base := core.ProducerID(b.ProducerID()), core.Offset(b.BaseOffset())
	if !producer.Transactional() {
		return false
	}
	runs := e.runs[producer]
	i := sort.Search(len(runs), func(i int) bool { return runs[i].Next > base })
	switch ended := i < len(runs) && runs[i].First <= base; {
	case ended && !runs[i].committed:
		e.summary.Aborted += int64(b.Count())
	case ended || f.Flags&format.FrameTransactional == 0 || f.Index < e.compactedNext:
		return false // compaction covers only transactions that have ended
	case e.undecided:
		return false
	default:
		e.summary.Undecided += int64(b.Count())
	}
	return true
}
