package replay

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

// Frame is a frame of a partition found in the journal.
type Frame struct {
	Index       core.Index
	Generation  core.Generation
	Term        core.Term
	Base        core.Offset
	Span        uint32
	Bytes       uint32
	Flags       uint16
	Kind        format.FrameKind
	Bad         bool // the header is valid but the payload is corrupt
	Synced      bool // its group is known to have been synced
	repaired    bool // its header may be corrupt on disk
	File        uint32
	Position    int64  // of the frame in the file
	Quarantined string // its file in held/; "" if it is in the journal or a segment
	Raw         []byte // the whole frame, if journal replay kept it in memory
}

func (f *Frame) Next() core.Offset { return f.Base + core.Offset(f.Span) }

// Generation records the index at which a generation begins.
type Generation struct {
	Generation core.Generation
	Start      core.Index
	Term       core.Term
}

// Frame returns the generation's record, as the journal stores it for a partition.
func (g Generation) Frame(id core.PartitionID) []byte {
	h := format.FrameHeader{Kind: format.FrameGeneration, Partition: id, Index: g.Start,
		Term: g.Term, Generation: g.Generation, PayloadCRC: proto.CRC(nil)}
	return h.Append(nil, nil)
}

// Mark records that a log was durable up to an index, in a generation. The zero value records nothing.
type Mark struct {
	Durable    core.Index
	Next       core.Offset // the offset after that index
	Generation core.Generation
}

// Partition is the state of one partition according to a shard's journal.
type Partition struct {
	Frames        []Frame // in the order of the journal
	Generations   []Generation
	Checkpoint    format.Checkpoint // the newest values over all entries
	HasCheckpoint bool              // a checkpoint was found
	Mark          Mark              // the newest write mark
	Records       []uint32          // files with its records or checkpoint entries
	Unknown       error             // a frame of a kind that this build does not know
	Journaled     bool              // the journal itself mentions the partition
	Dropped       bool              // an earlier log was dropped; older data is void
	FilesMoved    bool              // a requested discard has moved its files, which a second scan must not repeat
	Opened        bool
	OpenFailed    bool // it could not be opened
}

// Journal is the outcome of reading a shard's journal.
type Journal struct {
	Partitions  map[core.PartitionID]*Partition
	Files       []*File // as listed
	floor       uint64  // groups below this are not needed
	Last        uint64  // the last group accepted
	Synced      uint64  // the highest group recorded as synced
	Sequence    uint64  // the highest sequence seen, valid or not
	Clean       bool
	Boot        uint64 // machine boot that last wrote replicated logs; 0 if unknown
	Head        *File  // where writing resumes; nil means in a free file
	HeadEnd     int64
	Corruptions int
	Repaired    int // groups whose corrupt header was repaired
	TornGroups  int

	keepBytes  int64           // bytes of the newest groups kept in memory
	lostGroups []suspect.Range // the sequence numbers of the Corruptions
}

// Location describes where a shard's journal is stored.
type Location struct {
	Files       core.FS
	DirectoryID [16]byte
	Layout      uint32
	Shard       core.ShardID
	Listed      []format.JournalFile
	Parallel    core.ParallelFor // reads the files
}

// File is a journal file as found.
type File struct {
	Listed format.JournalFile
	Path   string
	Header format.FileHeader
	Bad    error // why the file header is invalid, or nil
	Size   int64
	First  uint64 // first accepted group; 0 if none is needed
	End    int64  // position after the last accepted group; 0 if none is needed
	Groups []Group
	Frames int // in its accepted groups
	MaxGen uint32

	failedReads []failedRead
}

// Group is a group found in a journal file. Its body may be corrupt even though its header is
// valid.
type Group struct {
	format.GroupHeader
	file     *File
	Position int64
	Intact   bool
	repaired bool // one of its headers was corrupt and was repaired
	Void     bool // a later restart did not accept it

	floor    uint64 // first needed group, from a checkpoint in it; 0 if none
	floorErr error  // why a checkpoint in it could not be parsed
}

// GroupBytesMax returns the size limit of a group in a journal file of some size. Even a small file fits several groups.
func GroupBytesMax(fileBytes int64) int64 {
	return min(core.JournalGroupBytesMax, (fileBytes-format.FileHeaderBytes)/2&^(core.DiskAlignment-1))
}

func (g *Group) End() int64 {
	return format.AlignUp(g.Position + format.GroupHeaderBytes + int64(g.Bytes))
}

// follows reports whether the group is the successor of the group with a sequence number.
func (g *Group) follows(last uint64) bool {
	return g.Sequence == last+1 || g.Flags&format.GroupRestart != 0 && g.Synced <= last && g.Intact
}

// Read reads all journal files of a shard. It first finds the groups in each file, then reads the
// frames of the accepted groups in sequence order. The newest keepBytes stay in memory, because the
// frames of thousands of partitions are interleaved and each would otherwise need its own read.
func Read(d *Location, keepBytes int64, log *slog.Logger) (*Journal, error) {
	r := &Journal{Partitions: make(map[core.PartitionID]*Partition), floor: 1,
		keepBytes: keepBytes}
	r.Files = make([]*File, len(d.Listed))
	errs := make([]error, len(d.Listed))
	d.Parallel.Do(len(d.Listed), func(i int) { r.Files[i], errs[i] = ReadFile(d, d.Listed[i]) })
	var all []Group
	for i, f := range r.Files {
		if errs[i] != nil {
			return nil, errs[i]
		}
		all = append(all, f.Groups...)
	}
	sort.SliceStable(all, func(i, j int) bool {
		if all[i].Sequence != all[j].Sequence {
			return all[i].Sequence < all[j].Sequence
		}
		return all[i].Intact && !all[j].Intact
	})
	VoidGroups(all)
	for i := range all {
		g := &all[i]
		r.Sequence = max(r.Sequence, g.Sequence)
		if g.Intact {
			r.Synced = max(r.Synced, g.Synced)
		}
	}
	if err := r.findFloor(all); err != nil {
		return nil, err
	}
	if err := r.checkReadable(); err != nil {
		return nil, err
	}
	if err := r.acceptGroups(d, all, log); err != nil {
		return nil, err
	}
	if err := r.skipUnreadable(log); err != nil {
		return nil, err
	}
	return r, nil
}

// ReadFile finds the groups in one file. A missing file is treated as data loss.
func ReadFile(d *Location, listed format.JournalFile) (*File, error) {
	name := format.JournalPath(d.Layout, d.Shard, listed.Number)
	file, err := d.Files.OpenRead(name)
	if err != nil {
		return nil, fmt.Errorf("journal of shard %d: a file that %s lists cannot be opened; votes and acknowledged records may be lost, so the broker refuses to start: %w",
			d.Shard, format.LayoutPath, err)
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	f := &File{Listed: listed, Path: name, Size: size}
	var w format.ScanWindow
	defer w.Release()
	w.Reset(file, size)
	view := func(at int64, n int) []byte { // checkReadable decides whether the unreadable blocks are needed
		b, err := w.View(at, n)
		if err != nil {
			f.recordFailure(at, at+int64(n), err)
		}
		return b
	}
	f.Header, f.Bad = format.ParseFileHeader(view(0, format.FileHeaderBytes))
	if f.Bad == nil {
		switch h := &f.Header; {
		case h.Kind != format.FileJournal:
			return nil, fmt.Errorf("%w: %s is not a journal file (its file kind is %d)", format.ErrFileForeign, name, h.Kind)
		case h.DirectoryID != d.DirectoryID || h.Layout != d.Layout || h.Shard != d.Shard ||
			h.FileNumber != listed.Number:
			return nil, fmt.Errorf("%w: %s is not the journal file that this shard expects (its header has directory ID %x, layout %d, shard %d, file %d)",
				format.ErrFileForeign, name, h.DirectoryID, h.Layout, h.Shard, h.FileNumber)
		}
	}
	salted := f.Bad == nil
	if !salted {
		// The header is corrupt, so use the newest group to tell which groups belong together.
		f.Header.Salt, f.Header.FileGeneration, salted, err = format.NewestGroup(&w, d.Layout, d.Shard)
		if err != nil {
			f.recordFailure(0, size, err)
		}
	}
	tries := repairTriesMax
	for at := int64(format.FileHeaderBytes); at < size && !w.Exhausted(); {
		b := view(at, core.DiskAlignment)
		if format.AllZero(b) {
			at += core.DiskAlignment
			continue
		}
		h, err := format.ParseGroupHeader(b)
		if errors.Is(err, format.ErrGroupUnknown) && salted && h.Salt == f.Header.Salt {
			return nil, fmt.Errorf("%s at byte %d: %w", name, at, err)
		}
		if err == nil {
			f.MaxGen = max(f.MaxGen, h.FileGeneration)
		}
		repaired := false
		if err != nil && salted && tries > 0 && repairable(b, &f.Header) {
			tries--
			if h, repaired = repairGroup(view, at, &f.Header); repaired {
				err = nil
			}
		}
		if err != nil || h.Layout != d.Layout || h.Shard != d.Shard || h.Salt != f.Header.Salt ||
			h.FileGeneration != f.Header.FileGeneration || h.Bytes > core.JournalGroupBytesMax {
			at += core.DiskAlignment
			continue
		}
		g := Group{GroupHeader: h, file: f, Position: at, Intact: repaired, repaired: repaired}
		if !repaired {
			_, _, err = format.ParseGroup(view(at, format.GroupHeaderBytes+int(h.Bytes)))
			g.Intact = err == nil
		}
		body := view(at+format.GroupHeaderBytes, int(h.Bytes))
		if !g.Intact && len(body) == int(h.Bytes) && tries > 0 {
			tries--
			body = slices.Clone(body)
			g.repaired = repairBody(body, h.BodyCRC)
			g.Intact = g.repaired
		}
		if g.Intact {
			g.floor, g.floorErr = floorOf(body)
		}
		f.Groups = append(f.Groups, g)
		if g.Intact {
			at = g.End()
		} else {
			at += core.DiskAlignment
		}
	}
	if w.Exhausted() {
		f.recordFailure(0, size, format.ErrUnreadable)
		return nil, unreadableError(f.failedReads[0].err)
	}
	return f, nil
}

// findFloor sets r.floor to the sequence number of the first group that is still needed, which is
// the highest such number in any checkpoint. Recycling has freed the groups before it.
//
// A power cut can keep a checkpoint and lose an unsynced group before it. Replay then discards the checkpoint's
// group, with the frames that recycling copied into it, so that checkpoint doesn't count.
func (r *Journal) findFloor(all []Group) error {
	reached := r.Synced // replay gets at least as far as this group
	for i := range all {
		g := &all[i]
		if !g.Intact || g.Void {
			continue
		}
		if g.floorErr != nil {
			return g.floorErr
		}
		if g.Sequence <= reached+1 {
			reached, r.floor = max(reached, g.Sequence), max(r.floor, g.floor)
		}
	}
	return nil
}

// floorOf returns the sequence number of the first journal group that is still needed, according to
// the checkpoints in the given group body.
func floorOf(body []byte) (floor uint64, err error) {
	err = format.EachFrame(body, func(_ int, h *format.FrameHeader, payload []byte,
		err error) error {
		if err != nil || h.Kind != format.FrameCheckpoint {
			return nil
		}
		return format.ParseCheckpoints(payload, func(c *format.Checkpoint) {
			if c.Partition == format.CheckpointJournal {
				floor = max(floor, uint64(c.Commit))
			}
		})
	})
	return floor, err
}

// eachGroup calls each with the body of every group, in the given order.
func (r *Journal) eachGroup(d *Location, groups []Group,
	each func(g *Group, body []byte)) error {
	var w format.ScanWindow
	defer w.Release()
	var open *File
	var file core.File
	defer func() {
		if file != nil {
			file.Close()
		}
	}()
	for i := range groups {
		g := &groups[i]
		if g.file != open {
			if file != nil {
				file.Close()
			}
			var err error
			if file, err = d.Files.OpenRead(g.file.Path); err != nil {
				return err
			}
			w.Reset(file, g.file.Size)
			open = g.file
		}
		body, err := w.View(g.Position+format.GroupHeaderBytes, int(g.Bytes))
		if err != nil {
			// The group was readable a moment ago, so fail instead of skipping it. Without its
			// frames, partitions would appear to end or be corrupt here, and recycling would later
			// overwrite the data that was not replayed.
			return unreadableError(fmt.Errorf("%s: %w", g.file.Path, err))
		}
		if g.repaired {
			repairBody(body, g.BodyCRC)
		}
		each(g, body)
	}
	return nil
}

// VoidGroups sets Void on the groups that an earlier recovery discarded, which may still be intact
// in the file. Each startup writes a restart group that names the last group it accepted. All
// groups between those two are void. A restart group is itself void if a later startup did not
// accept it.
func VoidGroups(all []Group) {
	known := uint64(math.MaxUint64)
	for i := len(all) - 1; i >= 0; i-- {
		g := &all[i]
		switch {
		case g.Sequence > known:
			g.Void = true
		case g.Intact && g.Flags&format.GroupRestart != 0:
			known = g.Synced
		}
	}
}

// acceptGroups decides which groups to replay. A group is accepted if it directly follows the last
// accepted group, or if it is a restart group that names that group as its predecessor. A missing
// or invalid group is corruption if it is recorded as synced anywhere. Otherwise it marks the end
// of the journal.
func (r *Journal) acceptGroups(d *Location, all []Group, log *slog.Logger) error {
	r.Last = r.floor - 1
	var accepted []Group
	torn := false
	for i := range all {
		g := &all[i]
		if g.Sequence <= r.Last || g.Void {
			continue
		}
		if !g.follows(r.Last) && r.Synced > r.Last && !torn {
			// At least the first of the missing groups was durable.
			missing := min(r.Synced, g.Sequence-1)
			r.recordLost(r.Last+1, missing)
			log.Error("the journal is corrupt: synced writes are missing", "first",
				r.Last+1, "last", missing, "before", g.file.Path, "position", g.Position)
			r.Last = missing
		}
		if !g.follows(r.Last) {
			torn = true
			r.TornGroups++
			continue
		}
		if !g.Intact {
			if r.Synced < g.Sequence {
				torn = true
				r.TornGroups++
				continue
			}
			r.recordLost(g.Sequence, g.Sequence)
			log.Error("the journal is corrupt: a synced write is invalid", "sequence",
				g.Sequence, "file", g.file.Path, "position", g.Position)
		}
		if g.repaired {
			r.Repaired++
			log.Error("repaired a corrupt header in the journal; nothing is lost",
				"sequence", g.Sequence, "file", g.file.Path, "position", g.Position)
		}
		torn = false
		accepted = append(accepted, *g)
		r.Last = g.Sequence
		r.Clean = g.Flags&format.GroupClean != 0
		r.Head, r.HeadEnd = g.file, g.End()
		g.file.End = g.End()
		if g.file.First == 0 {
			g.file.First = g.Sequence
		}
	}
	if r.Corruptions > 0 {
		// The frames in the lost groups are unknown, so offsets that may be reused must get a
		// higher term.
		r.Clean = false
	}
	if r.TornGroups > 0 {
		r.Clean = false
		log.Info("discarded an incomplete write at the end of the journal", "groups", r.TornGroups, "last", r.Last)
	}
	return r.collectFrames(d, accepted)
}

// recordLost records that the synced groups from first to last are missing or corrupt.
func (r *Journal) recordLost(first, last uint64) {
	r.Corruptions++
	r.lostGroups = append(r.lostGroups, suspect.Range{Start: int64(first), End: int64(last + 1)})
}

// collectFrames gathers the frames of the accepted groups. From corrupt groups, it takes the frames
// that are still intact.
func (r *Journal) collectFrames(d *Location, accepted []Group) error {
	keptFrom := uint64(math.MaxUint64)
	for i, room := len(accepted)-1, r.keepBytes; i >= 0; i-- {
		if room -= int64(accepted[i].Bytes); room < 0 {
			break
		}
		keptFrom = accepted[i].Sequence
	}
	return r.eachGroup(d, accepted, func(g *Group, body []byte) {
		kept := g.Sequence >= keptFrom
		if kept {
			body = slices.Clone(body)
		}
		synced := g.Sequence <= r.Synced || g.Flags&format.GroupClean != 0
		at := g.Position + format.GroupHeaderBytes
		for position := 0; position+format.FrameHeaderBytes <= len(body); {
			h, payload, err := format.ParseFrame(body[position:])
			if err != nil && !errors.Is(err, format.ErrFrameUnknown) &&
				!errors.Is(err, format.ErrFramePayload) {
				break // without the header, the next frame can't be located
			}
			g.file.Frames++
			r.addFrame(g, &h, payload, at+int64(position), synced, err)
			next := position + format.FrameHeaderBytes + int(h.Bytes)
			if kept && err == nil && format.FrameIndexed(h.Kind) {
				frames := r.partition(h.Partition).Frames
				frames[len(frames)-1].Raw = body[position:next:next]
			}
			position = next
		}
	})
}

func (r *Journal) partition(id core.PartitionID) *Partition {
	p := r.Partitions[id]
	if p == nil {
		p = &Partition{Journaled: true}
		r.Partitions[id] = p
	}
	return p
}

func (r *Journal) addFrame(g *Group, h *format.FrameHeader, payload []byte, at int64,
	synced bool, err error) {
	if h.Kind == format.FrameCheckpoint && err == nil {
		_ = format.ParseCheckpoints(payload, func(c *format.Checkpoint) {
			switch {
			case c.Partition == format.CheckpointJournal:
				r.Boot = uint64(c.Durable)
			case c.Flags&format.CheckpointReleased != 0:
				delete(r.Partitions, c.Partition)
			default:
				p := r.partition(c.Partition)
				p.Merge(c)
				p.recordFile(g.file.Listed.Number)
			}
		})
		return
	}
	p := r.partition(h.Partition)
	switch {
	case errors.Is(err, format.ErrFrameUnknown):
		p.Unknown = fmt.Errorf("%s at byte %d: %w (version or kind %d, flags %#x, index %d)", g.file.Path,
			at, format.ErrFrameUnknown, h.Kind, h.Flags, h.Index)
		// A frame unknown to this build keeps its partition from opening. It is saved in held/ with
		// the partition's other frames, for a build that understands it.
		p.Frames = append(p.Frames, Frame{Index: h.Index, Bytes: h.Bytes, Kind: h.Kind,
			Bad: true, File: g.file.Listed.Number, Position: at})
	case h.Kind == format.FrameGeneration:
		if err == nil {
			p.Generations = append(p.Generations, Generation{h.Generation, h.Index, h.Term})
			p.recordFile(g.file.Listed.Number)
		}
	case h.Kind == format.FrameWriteMark:
		if err == nil {
			p.Mark = Mark{h.Index, h.BaseOffset, h.Generation}
			p.recordFile(g.file.Listed.Number)
		}
	case format.FrameIndexed(h.Kind):
		p.Frames = append(p.Frames, Frame{
			Index: h.Index, Generation: h.Generation, Term: h.Term, Base: h.BaseOffset,
			Span: h.Span, Bytes: h.Bytes, Flags: h.Flags,
			Kind: h.Kind, Bad: err != nil, Synced: synced, repaired: g.repaired,
			File: g.file.Listed.Number, Position: at,
		})
	}
}

// Discarded reports whether a frame was discarded by a later generation.
func (p *Partition) Discarded(index core.Index, generation core.Generation) bool {
	for _, g := range p.Generations {
		if g.Generation > generation && index >= g.Start {
			return true
		}
	}
	return false
}

// ValidUpTo returns the index up to which an earlier claim of durability still holds. The claim was
// made in the given generation and covered the log up to index. If a later generation begins at or
// below index, the log was truncated there, and the claim does not cover the frames that reuse
// those indexes.
//
// Only replicated logs truncate durable frames, so for other logs the result is always index.
func (p *Partition) ValidUpTo(index core.Index, generation core.Generation) core.Index {
	if p.Checkpoint.Flags&format.CheckpointReplicated == 0 || generation == 0 {
		return index
	}
	for _, g := range p.Generations {
		if g.Generation > generation && index >= g.Start {
			index = g.Start - 1
		}
	}
	return index
}

// recordFile remembers that a file holds a record of the partition.
func (p *Partition) recordFile(file uint32) {
	if n := len(p.Records); n == 0 || p.Records[n-1] != file {
		p.Records = append(p.Records, file)
	}
}

// Merge applies a checkpoint entry to the partition, keeping the newest value of each field.
// Entries arrive in journal order, and each is self-contained.
func (p *Partition) Merge(c *format.Checkpoint) {
	if c.Flags&format.CheckpointDropped != 0 {
		*p = Partition{Journaled: p.Journaled, Dropped: true}
	}
	p.HasCheckpoint = true
	p.Generations = append(p.Generations, Generation{c.Generation, c.GenerationStart, c.Term})
	old := p.Checkpoint
	p.Checkpoint = *c
	p.Checkpoint.LogStart = max(old.LogStart, c.LogStart)
	if old.Term > c.Term && (old.Vote != 0 || c.Vote == 0) { // votes are per term
		p.Checkpoint.Term, p.Checkpoint.Vote = old.Term, old.Vote
	}
	if sealed := old.Sealed.Index; sealed > c.Sealed.Index &&
		p.ValidUpTo(sealed, old.Generation) == sealed {
		p.Checkpoint.Sealed = old.Sealed
	}
	p.Checkpoint.Durable = max(p.ValidUpTo(old.Durable, old.Generation), c.Durable)
}

// KeepSynced raises the checkpoint's durable index to cover the partition's fsynced frames. It is
// used when those frames move from a corrupt journal to a new journal or to a file in held/. The
// new file shows no corruption, so without this checkpoint a gap before the frames would look like
// an unfinished write instead of lost data, and the log would be truncated there.
//
// A replica also stays suspect, because the corrupt writes may have had its promise or its last entries.
func (p *Partition) KeepSynced(id core.PartitionID) {
	if p.Checkpoint.Vote != 0 {
		p.Checkpoint.Flags |= format.CheckpointSuspect
	}
	p.Checkpoint.Durable = p.ValidUpTo(p.Checkpoint.Durable, p.Checkpoint.Generation)
	for i := range p.Frames {
		if f := &p.Frames[i]; f.Synced && !p.Discarded(f.Index, f.Generation) &&
			f.Index > p.Checkpoint.Durable {
			p.Checkpoint.Partition, p.Checkpoint.Durable = id, f.Index
			// Generations are recorded in p.Generations instead.
			p.Checkpoint.Generation, p.Checkpoint.GenerationStart = 0, 0
			p.HasCheckpoint = true
		}
	}
}

// KeepMark raises the checkpoint's durable index to that of the write mark. It is used for a file in held/,
// where earlier releases would mistake a mark for a log entry.
func (p *Partition) KeepMark(id core.PartitionID) {
	c := &p.Checkpoint
	if durable := p.ValidUpTo(p.Mark.Durable, p.Mark.Generation); durable > p.ValidUpTo(c.Durable, c.Generation) {
		// The checkpoint keeps its generation, so a later truncation still limits its claims.
		c.Partition, c.Durable, p.HasCheckpoint = id, durable, true
	}
}
