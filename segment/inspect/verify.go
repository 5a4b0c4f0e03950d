package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// VerifySummary counts the items that Verify checked and the problems it found.
type VerifySummary struct {
	Line string `json:"line"` // "summary"
	// Partitions that have a directory or frames in the journal.
	Partitions    int   `json:"partitions"`
	Unwritten     int   `json:"journal_only_partitions"` // of them, those without a segment
	Segments      int   `json:"segments"`
	Indexes       int   `json:"indexes"`
	States        int   `json:"states"`
	JournalFiles  int   `json:"journal_files"`
	Groups        int64 `json:"groups"`
	JournalFrames int64 `json:"journal_frames"` // with records
	Frames        int64 `json:"frames"`         // in segments, marks not counted
	Batches       int64 `json:"batches"`
	Records       int64 `json:"records"`
	Bytes         int64 `json:"bytes"` // read
	Discarded     int64 `json:"discarded_frames"`
	Corruptions   int   `json:"damages"`
	Torn          int   `json:"torn"`
	Warnings      int   `json:"warnings"`
}

// Healthy reports whether all durable data is present and unchanged.
func (s *VerifySummary) Healthy() bool { return s.Corruptions == 0 }

func (s *VerifySummary) text() string {
	verdict := "sound"
	if !s.Healthy() {
		verdict = fmt.Sprintf("DAMAGED in %d places", s.Corruptions)
	}
	return fmt.Sprintf("%s: %d partitions, %d of them in the journal only. Checked %d segments (%d entries, %d batches, %d records), %d index files, %d state files "+
		"and %d journal files (%d writes, %d entries with records), %d bytes in all. Found %d overwritten entries, %d incomplete writes and %d warnings",
		verdict, s.Partitions, s.Unwritten, s.Segments, s.Frames, s.Batches, s.Records, s.Indexes,
		s.States, s.JournalFiles, s.Groups, s.JournalFrames,
		s.Bytes, s.Discarded, s.Torn, s.Warnings)
}

// Verify reads a whole data directory and reports all corruption. It checks the checksums of all
// frames, groups, batches, headers, indexes and states. It also finds offsets and indexes that are
// out of sequence, files that are missing, overlap or belong elsewhere, and states and indexes that
// don't match their segments. It changes nothing.
//
// Verify must not run while a broker is writing, because partial writes would look corrupt. The
// caller either holds the directory's lock or was told to proceed without it, in which case only
// sealed data can be judged. Incomplete data that no write, group or checkpoint records as durable
// is torn, not corrupt: a crash leaves such data, and recovery truncates it. A journal's corrupt
// last group can't be distinguished from a torn one.
//
// Verify returns an error if it can't read the directory. Corruption is in the report and summary.
func Verify(files core.FS, r *Report) (VerifySummary, error) {
	return VerifyWithJournal(files, files, r)
}

// VerifyWithJournal is like Verify, for a data directory whose journal is in another directory.
func VerifyWithJournal(files, journalFiles core.FS, r *Report) (VerifySummary, error) {
	v := &verifier{files: files, journalFiles: journalFiles, report: r, journal: map[core.PartitionID]*journalState{},
		corruptJournal: map[core.ShardID]bool{}, floors: map[core.ShardID]uint64{}}
	v.sum.Line = "summary"
	err := v.run()
	v.sum.Corruptions, v.sum.Torn, v.sum.Warnings = r.Corruptions, r.Torn, r.Warnings
	if err == nil {
		r.add(&v.sum)
	}
	flushErr := r.Flush()
	return v.sum, cmp.Or(err, flushErr)
}

type verifier struct {
	files            core.FS
	journalFiles     core.FS
	report           *Report
	sum              VerifySummary
	directoryID      [16]byte
	layoutNumber     uint32 // of the journals
	directoryIDKnown bool   // whether directoryID was read
	journal          map[core.PartitionID]*journalState
	floors           map[core.ShardID]uint64 // groups below these are no longer needed
	corruptJournal   map[core.ShardID]bool   // the journal is missing synced groups
	scanner          format.Scanner
	journals         JournalScanner
	index            format.Index
}

// journalState is the state of one partition according to the journals.
type journalState struct {
	durable  core.Index
	sealed   core.Index // up to here everything is synced in segments
	logStart core.Offset
	starts   map[core.Generation]core.Index
	runs     []frameRun
	shard    core.ShardID
	hasDir   bool // it has a directory, which is checked along with it
	// flags are those of its last checkpoint.
	flags format.CheckpointFlags
}

func (v *verifier) journalState(id core.PartitionID) *journalState {
	j := v.journal[id]
	if j == nil {
		j = &journalState{starts: map[core.Generation]core.Index{}}
		v.journal[id] = j
	}
	return j
}

// recordGeneration records that a generation begins at or before an index.
func (j *journalState) recordGeneration(g core.Generation, at core.Index) {
	if was, ok := j.starts[g]; !ok || at < was {
		j.starts[g] = at
	}
}

// validUpTo returns the index up to which a write mark's claim of durability still holds. The mark
// was written in the given generation and declared the log durable up to index. The result is lower
// than index if a replicated log has been truncated since.
func (j *journalState) validUpTo(index core.Index, generation core.Generation) core.Index {
	if j.flags&format.CheckpointReplicated != 0 {
		for g, at := range j.starts {
			if g > generation {
				index = min(index, at-1)
			}
		}
	}
	return index
}

func (v *verifier) run() error {
	if err := v.checkMeta(); err != nil {
		return err
	}
	top, err := v.journalFiles.List(".")
	if err != nil {
		return err
	}
	for _, e := range top {
		if layout, ok := ParseLayoutDir(e.Name); ok && e.IsDir {
			v.layoutNumber = layout
			if err := v.checkLayout(e.Name, layout); err != nil {
				return err
			}
		}
	}
	if err := v.checkQuarantined(); err != nil {
		return err
	}
	topics, err := listIfExists(v.files, format.TopicsDir)
	if err != nil {
		return err
	}
	for _, e := range topics {
		dir := path.Join(format.TopicsDir, e.Name)
		topic, err := core.ParseTopicID(e.Name)
		if err != nil || !e.IsDir {
			v.report.warn(dir, "is not a topic directory")
			continue
		}
		if err := v.checkTopic(dir, topic); err != nil {
			return err
		}
	}
	v.checkJournalOnly()
	return nil
}

// checkQuarantined reads the data set aside for partitions that could not be opened, treating it as
// journal data.
func (v *verifier) checkQuarantined() error {
	entries, err := listIfExists(v.files, format.QuarantinedFramesDir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := path.Join(format.QuarantinedFramesDir, e.Name)
		if format.IsUnfinished(name) {
			v.report.warn(name, "is incomplete")
			continue
		}
		if _, _, ok := format.ParseQuarantinedName(e.Name); !ok || e.IsDir {
			v.report.warn(name, "is unexpected: this directory holds only the journal data of partitions that could not be opened")
			continue
		}
		b, err := format.ReadFile(v.files, name, quarantinedWholeBytesMax)
		if err != nil {
			v.report.corruptf(name, "%v", err)
			continue
		}
		v.sum.Bytes += int64(len(b))
		frames, err := quarantinedFrames(b)
		if err == nil {
			var h format.FileHeader
			if h, err = format.ParseFileHeader(b); err == nil {
				v.checkDirectoryID(name, &h)
				v.report.warn(name,
					"contains journal data for partition id %d, which the last startup could not open",
					h.Partition)
				shard := core.ShardID(0) // only matters for the journal's own entries
				err = v.checkJournalFrames(shard, name, frames)
			}
		}
		if err != nil {
			v.report.corruptf(name, "%v", err)
		}
	}
	return nil
}

// checkJournalOnly counts the partitions that exist only in the journal because they have no
// segment yet, and checks their frames. The journal also keeps frames of deleted partitions for a
// while, so missing frames count as corruption only if the journal itself is corrupt.
func (v *verifier) checkJournalOnly() {
	for _, id := range slices.Sorted(maps.Keys(v.journal)) {
		j := v.journal[id]
		if j.hasDir || len(j.runs) == 0 {
			continue
		}
		v.sum.Partitions++
		v.sum.Unwritten++
		if v.corruptJournal[j.shard] {
			p := &partitionVerifier{verifier: v, dir: format.ShardDir(v.layoutNumber, j.shard),
				want: format.FileHeader{Partition: id}, journaled: j, durable: j.durable}
			p.checkRuns()
		}
	}
}

// checkMeta checks the files in meta/ and reads the directory ID.
func (v *verifier) checkMeta() error {
	entries, err := v.files.List(format.MetaDir)
	if err != nil {
		return fmt.Errorf("this is not a data directory, or its %s/ is missing: %w", format.MetaDir,
			err)
	}
	for _, e := range entries {
		name := path.Join(format.MetaDir, e.Name)
		if format.IsUnfinished(name) {
			v.report.warn(name, "is incomplete")
			continue
		}
		if e.IsDir || !isMetaFile(name) {
			v.report.warn(name, "was not created by the broker")
			continue
		}
		b, err := format.ReadFile(v.files, name, format.IndexFileBytesMax)
		if err == nil {
			err = format.CheckMetaFile(b)
		}
		if err != nil {
			v.report.corruptf(name, "%v", err)
			continue
		}
		v.sum.Bytes += int64(len(b))
		h, _ := format.ParseFileHeader(b)
		v.checkDirectoryID(name, &h)
	}
	for _, name := range []string{format.IdentityPath, format.LayoutPath} {
		if !slices.ContainsFunc(entries, func(e core.DirEntry) bool {
			return path.Join(format.MetaDir, e.Name) == name
		}) {
			v.report.corruptf(name, "is missing")
		}
	}
	v.checkListedJournals()
	if !v.directoryIDKnown {
		v.report.corruptf(format.MetaDir, "no file contains the data directory's ID")
	}
	return nil
}

// isMetaFile reports whether the broker writes a file with this name to meta/.
func isMetaFile(name string) bool {
	name = strings.TrimSuffix(name, format.CopySuffix)
	var shard core.ShardID
	_, number, _ := strings.Cut(name, "-")
	_, err := fmt.Sscanf(number, "%d", &shard)
	return name == format.IdentityPath || name == format.LayoutPath || name == format.ClockPath ||
		name == format.LevelPath ||
		err == nil && (name == format.ScrubPositionPath(shard) || name == format.CorruptionPath(shard))
}

// checkListedJournals checks that the listed journal files exist. A corrupt list has already been
// reported.
func (v *verifier) checkListedJournals() {
	directoryID, _, err := format.ReadIdentity(v.files)
	if err != nil {
		return
	}
	layout, err := format.ReadLayout(v.files, directoryID)
	if err != nil {
		return
	}
	for shard, list := range layout.Journals {
		journal := &replay.Location{Files: v.journalFiles, DirectoryID: directoryID, Layout: layout.Number,
			Shard: core.ShardID(shard)}
		for _, l := range list {
			name := format.JournalPath(layout.Number, core.ShardID(shard), l.Number)
			if ok, err := format.FileExists(v.journalFiles, name); err == nil && !ok {
				v.report.corruptf(name, "is missing, although %s lists it", format.LayoutPath)
			} else if f, err := replay.ReadFile(journal, l); err == nil && f.Truncated() {
				v.report.corruptf(name, "was truncated from %d to %d bytes", l.Bytes, f.Size)
			}
		}
	}
}

// checkDirectoryID compares a file's directory ID with the data directory's.
func (v *verifier) checkDirectoryID(name string, h *format.FileHeader) bool {
	if !v.directoryIDKnown {
		v.directoryID, v.directoryIDKnown = h.DirectoryID, true
	}
	if h.DirectoryID != v.directoryID {
		v.report.corruptf(name, "foreign file: it has directory ID %x, but this data directory has %x",
			h.DirectoryID,
			v.directoryID)
		return false
	}
	return true
}

// ParseLayoutDir parses a layout's number from the name of its directory.
func ParseLayoutDir(name string) (uint32, bool) {
	var n uint32
	if _, err := fmt.Sscanf(name, "layout-%d", &n); err != nil || format.LayoutDir(n) != name {
		return 0, false
	}
	return n, true
}

// checkLayout checks the journals of all shards of a layout.
func (v *verifier) checkLayout(dir string, layout uint32) error {
	shards, err := v.journalFiles.List(dir)
	if err != nil {
		return err
	}
	all := v.journal
	defer func() { v.journal = all }()
	for _, e := range shards {
		var n core.ShardID
		if _, err := fmt.Sscanf(e.Name, "shard-%d", &n); err != nil ||
			path.Join(dir, e.Name) != format.ShardDir(layout, n) {
			v.report.warn(path.Join(dir, e.Name), "is not a shard directory")
			continue
		}
		v.journal = map[core.PartitionID]*journalState{}
		if err := v.checkShard(layout, n); err != nil {
			return err
		}
		for id, j := range v.journal { // an interrupted move leaves a partition in two journals
			if all[id] == nil || j.durable >= all[id].durable {
				all[id] = j
			}
		}
	}
	return nil
}

// journalEnds holds the information needed to join one journal file to the next.
type journalEnds struct {
	name      string
	first     format.GroupHeader
	expected  uint64
	torn      *CorruptionLine // reported only if no later file shows it is corruption
	badHeader *CorruptionLine // invalid header; torn if the file was just recycled
	synced    uint64
}

func (v *verifier) checkShard(layout uint32, shard core.ShardID) error {
	dir := format.ShardDir(layout, shard)
	entries, err := v.journalFiles.List(dir)
	if err != nil {
		return err
	}
	v.sortJournal(dir, entries)
	var ends []journalEnds
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		var number uint32
		if _, err := fmt.Sscanf(e.Name, "journal-%d.jnl", &number); err != nil ||
			format.JournalPath(layout, shard, number) != name {
			v.report.warn(name, "is not a journal file")
			continue
		}
		v.sum.JournalFiles++
		if err := v.checkJournalFile(name, format.FileHeader{Layout: layout, Shard: shard,
			FileNumber: number}, &ends); err != nil {
			return err
		}
	}
	// A file is recycled only when nothing in it is needed, so a crash while writing its new header
	// loses nothing.
	ends = slices.DeleteFunc(ends, func(e journalEnds) bool {
		freed := e.expected <= v.floors[shard]
		if e.badHeader != nil {
			e.badHeader.Torn = freed
			v.report.addCorruption(*e.badHeader)
		}
		return freed
	})
	slices.SortFunc(ends, func(a, b journalEnds) int {
		return cmp.Compare(a.first.Sequence, b.first.Sequence)
	})
	for i := range ends {
		e := &ends[i]
		var later uint64
		for _, l := range ends[i+1:] {
			later = max(later, l.synced)
		}
		missing := false
		if i+1 < len(ends) {
			next := &ends[i+1].first
			restart := next.Flags&format.GroupRestart != 0 && next.Synced < e.expected
			missing = next.Sequence != e.expected && !restart
		}
		switch {
		case missing && later >= e.expected:
			v.corruptJournal[shard] = true
			v.report.addCorruption(CorruptionLine{File: e.name,
				What: fmt.Sprintf("journal writes [%d, %d) are missing, but %s shows that they were fsynced",
					e.expected, ends[i+1].first.Sequence, ends[i+1].name)})
		case e.torn != nil:
			v.report.addCorruption(*e.torn)
		}
	}
	return nil
}

// sortJournal sorts a journal's files in the order they were written, because a checkpoint may void
// earlier data. Unreadable files are reported later, when they are checked.
func (v *verifier) sortJournal(dir string, entries []core.DirEntry) {
	first := map[string]uint64{}
	for _, e := range entries {
		if f, err := v.journalFiles.OpenRead(path.Join(dir, e.Name)); err == nil {
			if s := &v.journals; s.Open(f, e.Size, nil) == nil && s.Next() {
				first[e.Name] = s.Group.Sequence
			}
			f.Close()
		}
	}
	slices.SortStableFunc(entries, func(a, b core.DirEntry) int {
		return cmp.Compare(first[a.Name], first[b.Name])
	})
}

func (v *verifier) checkJournalFile(name string, want format.FileHeader, ends *[]journalEnds) error {
	f, size, err := format.OpenSized(v.journalFiles, name)
	if err != nil {
		return err
	}
	defer f.Close()
	v.sum.Bytes += size
	want.DirectoryID = v.directoryID
	s := &v.journals
	end := journalEnds{name: name}
	if err := s.Open(f, size, &want); errors.Is(err, format.ErrFileHeader) {
		end.badHeader = &CorruptionLine{File: name, End: min(size, format.FileHeaderBytes),
			What: err.Error()}
		s.Salvage(f, size, &want)
	} else if err != nil {
		v.report.corruptf(name, "%v", err)
		return nil
	}
	for s.Next() {
		if end.first.Sequence == 0 {
			end.first = s.Group
		}
		v.sum.Groups++
		if err := v.checkJournalFrames(want.Shard, name, s.Body); err != nil {
			v.corruptJournal[want.Shard] = true
			v.report.addCorruption(CorruptionLine{File: name, Start: s.Position, End: s.End,
				What: err.Error()})
		}
	}
	for _, h := range s.Holes {
		v.corruptJournal[want.Shard] = true
		v.report.addCorruption(journalHoleLine(name, h))
	}
	if s.Err() != nil {
		v.report.corruptf(name, "%v", s.Err())
	}
	end.expected, end.synced = s.Expected, s.SyncedMax
	if s.Torn {
		line := journalTail(name, size, s)
		if end.torn = &line; end.first.Sequence == 0 || !line.Torn {
			v.report.addCorruption(line)
			end.torn = nil
		}
	}
	*ends = append(*ends, end)
	return nil
}

func (v *verifier) checkJournalFrames(shard core.ShardID, name string, frames []byte) error {
	return format.EachFrame(frames, func(_ int, h *format.FrameHeader, payload []byte, err error) error {
		v.checkJournalFrame(shard, name, h, payload, err)
		return nil
	})
}

func (v *verifier) checkJournalFrame(shard core.ShardID, name string, h *format.FrameHeader,
	payload []byte, err error) {
	switch {
	case err != nil:
		line := CorruptionLine{File: name, What: err.Error(), Partition: h.Partition,
			IndexFirst: h.Index, IndexNext: h.Index + 1}
		if base, next := h.BaseOffset, h.Next(); next > base {
			line.OffsetFirst, line.OffsetNext = &base, &next
		}
		v.report.addCorruption(line)
	case h.Kind == format.FrameCheckpoint:
		if err := format.ParseCheckpoints(payload, func(c *format.Checkpoint) {
			if c.Partition == format.CheckpointJournal {
				v.floors[shard] = max(v.floors[shard], uint64(c.Commit))
				return
			}
			if c.Flags&(format.CheckpointDropped|format.CheckpointReleased) != 0 {
				delete(v.journal, c.Partition)
			}
			if c.Flags&format.CheckpointReleased != 0 {
				return
			}
			j := v.journalState(c.Partition)
			if j.flags = c.Flags; c.Flags&format.CheckpointReplicated != 0 {
				j.durable, j.sealed = 0, 0 // may have been truncated since the previous checkpoint
			}
			j.durable = max(j.durable, c.Durable, c.Sealed.Index)
			j.sealed = max(j.sealed, c.Sealed.Index)
			j.logStart = max(j.logStart, c.LogStart)
			j.recordGeneration(c.Generation, c.GenerationStart)
		}); err != nil {
			v.report.corruptf(name, "%v", err)
		}
	case h.Kind == format.FrameWriteMark:
		j := v.journalState(h.Partition)
		j.durable = max(j.durable, j.validUpTo(h.Index, h.Generation))
	case h.Kind == format.FrameGeneration:
		v.journalState(h.Partition).recordGeneration(h.Generation, h.Index)
	case format.FrameIndexed(h.Kind):
		j := v.journalState(h.Partition)
		j.shard = shard
		if h.Kind == format.FrameData {
			v.sum.JournalFrames++
		}
		if h.Kind == format.FrameMarker {
			checkMarker(v.report, name, h, payload)
		}
		j.runs = addToRuns(j.runs, h, h.Index, name)
		j.trackLogStart(h, payload)
	}
}

// trackLogStart advances the log start if the frame is a control frame that moves it.
func (j *journalState) trackLogStart(h *format.FrameHeader, payload []byte) {
	if h.Kind == format.FrameControl {
		if start, err := format.ParseLogStart(payload); err == nil {
			j.logStart = max(j.logStart, start)
		}
	}
}

// checkTopic checks the partitions in a topic's directory.
func (v *verifier) checkTopic(dir string, topic core.TopicID) error {
	entries, err := v.files.List(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		var n core.PartitionNumber
		name := path.Join(dir, e.Name)
		if _, err := fmt.Sscanf(e.Name, "%d", &n); err != nil ||
			format.PartitionDir(topic, n) != name || !e.IsDir {
			v.report.warn(name, "is not a partition directory")
			continue
		}
		p := &partitionVerifier{verifier: v, dir: name,
			want: format.FileHeader{DirectoryID: v.directoryID, Topic: topic, Number: n}}
		if err := p.run(); err != nil {
			return err
		}
		if len(p.segments)+len(p.others) > 0 {
			v.sum.Partitions++
		}
	}
	return nil
}

// frameRun is a sequence of frames with contiguous indexes and offsets.
type frameRun struct {
	generation  core.Generation
	first, next core.Index  // [first, next)
	base, end   core.Offset // [base, end); end is -1 (unknown) if the run was truncated
	file        string
}

// addToRuns adds a frame to the last run or starts a new run. The frame covers the indexes [first,
// h.Index]. In a compacted segment, that range includes earlier frames that compaction emptied.
func addToRuns(runs []frameRun, h *format.FrameHeader, first core.Index, file string) []frameRun {
	if n := len(runs); n > 0 {
		r := &runs[n-1]
		if r.generation == h.Generation && r.end == h.BaseOffset && r.file == file &&
			first == r.next {
			r.next, r.end = h.Index+1, h.Next()
			return runs
		}
	}
	return append(runs, frameRun{h.Generation, first, h.Index + 1, h.BaseOffset, h.Next(), file})
}

// liveRuns removes the frames that later generations voided, and sorts the remaining runs.
func liveRuns(runs []frameRun, starts map[core.Generation]core.Index) (live []frameRun,
	discarded int64) {
	for _, r := range runs {
		cut := r.next
		for g, at := range starts {
			if g > r.generation {
				cut = min(cut, max(at, r.first))
			}
		}
		discarded += int64(r.next - cut)
		if cut < r.next {
			r.next, r.end = cut, -1
		}
		if r.first < r.next {
			live = append(live, r)
		}
	}
	slices.SortStableFunc(live, func(a, b frameRun) int {
		return cmp.Or(cmp.Compare(a.first, b.first), strings.Compare(a.file, b.file))
	})
	return live, discarded
}
