package offsetstate

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// State is a group's state in one partition. A group can have an owner but no offset yet.
//
// From core.LevelProgress on, an offset below -1 stands for a negative offset that a Kafka client has
// committed. Kafka clients read it back, and mirrors and backups copy it. For all others, it is a deleted offset.
type State struct {
	Owner     int64 // the highest epoch that has owned the partition; -1 none
	Offset    int64 // committed offset of the next record to read; -1 if none
	LastEpoch int32
	Time      int64 // time of the last commit in milliseconds; 0 if none
	Metadata  string
}

// Deleted reports whether the offset has been deleted. The state then only fences earlier owners.
func (s *State) Deleted() bool { return s.Offset < 0 && s.Time != 0 }

// NegativeCommit returns the negative offset that a Kafka client has committed, or 0.
func (s *State) NegativeCommit() int64 { return min(s.Offset+1, 0) }

// Covers reports whether the owner's commit e would have no effect, because an identical commit or
// a later offset is already stored.
func (s *State) Covers(e *Entry) bool {
	return e.Offset < s.Offset || e.Offset == s.Offset && e.Metadata == s.Metadata
}

// RepeatsSeek reports whether e is a retry of the seek that led to this state.
func (s *State) RepeatsSeek(e *Entry) bool {
	return e.Kind == Seek && e.Epoch == s.Owner && e.Offset == s.Offset && e.Metadata == s.Metadata
}

// None is the state of a group that the partition does not know.
var None = State{Owner: -1, Offset: -1, LastEpoch: -1}

// Outcome is the result of applying an entry.
type Outcome uint8

const (
	// Done: the entry took effect.
	Done Outcome = iota
	// Stale: the entry is not from the owner, and nothing was changed.
	Stale
	// Older: the committed offset is the same or a newer one; nothing was changed.
	Older
	// Unreadable: this build cannot read the queue entry, and nothing was changed.
	Unreadable
)

// Table holds the state of all groups in one partition.
//
// Invariants: a committed offset only rises, except through Seek. An owner epoch never falls while
// the group is known, and only Own and Seek raise it. bytes is the size of the snapshot. list and
// byGroup have the same entries. The committed offset of a group with windows
// is the lowest of their low offsets.
type Table struct {
	byGroup map[string]*groupEntry
	peak    int // peak size of byGroup
	list    []*groupEntry
	walked  int // entries of list visited by the current walk
	bytes   int
	windows []*groupEntry // groups with a window
	entry   Entry         // being parsed
	ops     []window.Op   // operations of the entry being applied

	total    window.Total // of the windows
	overhead int          // bytes that the windows take in their snapshot, excluding their contents

	requeue *plannedRequeue // nil if there is none; copies of the table share it

	intents     map[core.IntentID]*Entry // of all groups
	intentsPeak int                      // peak size of intents

	marks       deadletter.Marks
	stagedMarks []*Entry // in log order; also in intents

	partitionCount int
}

// groupEntry is a group's entry in a table.
type groupEntry struct {
	State
	group       string
	index       int              // index in list
	levels      []*window.Window // a started queue group's windows, by priority
	startEpoch  int64            // owner epoch of the member that started the group
	intents     []*Entry         // in log order
	unreadSince int64            // see NoteUnread; not stored
	reported    bool             // see SwapReported; not stored
}

// entryBytes is a group's size in a snapshot, excluding its name and metadata.
const entryBytes = 2 + 8 + 8 + 4 + 8 + 2

func stateBytes(group string, s *State) int { return entryBytes + len(group) + len(s.Metadata) }

// Groups returns the number of groups in the table.
func (t *Table) Groups() int { return len(t.byGroup) }

// Bytes is the size of the snapshot without its header.
func (t *Table) Bytes() int { return t.bytes }

// Get returns a group's state, or None and false if the group is unknown.
func (t *Table) Get(group string) (State, bool) {
	if s := t.byGroup[group]; s != nil {
		return s.State, true
	}
	return None, false
}

// All calls each for the groups in ascending order of their names.
func (t *Table) All(each func(group string, s *State)) {
	for _, group := range t.names() {
		each(group, &t.byGroup[group].State)
	}
}

// Walk calls each for up to limit unvisited groups, in no particular order, and reports whether the
// walk is complete. The next call then starts a new walk. A group that exists throughout is visited
// exactly once, even if others are added or removed between calls.
func (t *Table) Walk(limit int, each func(group string, s *State)) (all bool) {
	for ; t.walked < len(t.list) && limit > 0; limit-- {
		p := t.list[t.walked]
		t.walked++
		each(p.group, &p.State)
	}
	if t.walked < len(t.list) {
		return false
	}
	t.walked = 0
	return true
}

// At returns the group at an index below Groups. Removing a group changes the order.
func (t *Table) At(index int) (string, State) { return t.list[index].group, t.list[index].State }

// SwapReported records whether a group's coordinator has been told that a native client commits here. It
// returns the previous value.
func (t *Table) SwapReported(group string, reported bool) (previous bool) {
	if s := t.byGroup[group]; s != nil {
		previous, s.reported = s.reported, reported
	}
	return previous
}

// NoteUnread records whether a group has stopped reading the partition. It returns for how long that has been
// so without a change to the group's state.
func (t *Table) NoteUnread(group string, unread bool, now int64) int64 {
	switch s := t.byGroup[group]; {
	case s == nil:
	case !unread:
		s.unreadSince = 0
	case s.unreadSince == 0:
		s.unreadSince = now
	default:
		return now - s.unreadSince
	}
	return 0
}

func (t *Table) names() []string {
	names := slices.AppendSeq(make([]string, 0, len(t.byGroup)), maps.Keys(t.byGroup))
	slices.Sort(names)
	return names
}

// Growth returns how many bytes an entry may add to the snapshot.
func (t *Table) Growth(e *Entry) int {
	s := t.byGroup[e.Group]
	switch {
	case e.Kind == Delete:
		return 0
	case e.Kind == PartitionCount:
		return partitionCountBytes * (1 - min(t.partitionCount, 1))
	case e.Kind == Mark: // each range may split another
		return intentBytes(e) + markBytes*len(e.Marks)
	case e.Staged() && s == nil:
		return entryBytes + len(e.Group) + intentBytes(e)
	case e.Staged():
		return intentBytes(e)
	case s == nil:
		return entryBytes + len(e.Group) + len(e.Metadata)
	}
	return max(0, len(e.Metadata)-len(s.Metadata))
}

// Apply applies a stored entry.
func (t *Table) Apply(e *Entry) Outcome {
	if e.Kind == Mark {
		return t.applyMark(e)
	}
	if e.Kind == PartitionCount {
		return t.applyPartitionCount(e)
	}
	if e.Staged() {
		return t.stage(e)
	}
	now, known := t.Get(e.Group)
	after := now
	if t.Window(e.Group) != nil && (e.Kind == Own || e.Kind == Commit) {
		// Queue group members ack their leases instead of owning and committing.
		return Stale
	}
	switch e.Kind {
	case Own:
		if e.Epoch < now.Owner {
			return Stale
		}
		if known && e.Epoch == now.Owner {
			return Done
		}
		if after.Owner = e.Epoch; now.Deleted() {
			after.Time = 0
		}
	case Commit:
		if now.Superseded(e) {
			return Stale
		}
		if now.Covers(e) {
			return Older
		}
		after = State{e.Epoch, e.Offset, e.LastEpoch, e.Time, e.Metadata}
	case Seek:
		if now.Superseded(e) {
			return Stale
		}
		after = State{e.Epoch, e.Offset, e.LastEpoch, e.Time, e.Metadata}
		if t.Window(e.Group) != nil {
			t.reset(t.byGroup[e.Group], e.Offset)
		}
	case Delete:
		if known {
			t.remove(e.Group)
		}
		return Done
	case Queue:
		return t.applyQueueEntry(e)
	default:
		core.Assert(false, "an offset table must receive only entries of known kinds")
	}
	t.put(e.Group, after)
	if len(t.intents) > 0 && after.Owner != now.Owner {
		t.discardIntents(t.byGroup[e.Group], func(in *Entry) bool {
			return in.Kind == Queue || after.Superseded(in)
		})
	}
	return Done
}

func (t *Table) applyQueueEntry(e *Entry) Outcome {
	head, ops, err := window.Parse(e.Queue, t.ops[:0])
	if t.ops = ops; err != nil {
		return Unreadable
	}
	return t.ApplyQueue(e.Group, head, ops)
}

func (t *Table) put(group string, after State) {
	if t.byGroup == nil {
		t.byGroup = make(map[string]*groupEntry)
	}
	if s := t.byGroup[group]; s != nil {
		t.bytes += len(after.Metadata) - len(s.Metadata)
		s.State, s.unreadSince = after, 0
		return
	}
	t.bytes += stateBytes(group, &after)
	p := &groupEntry{State: after, group: group, index: len(t.list)}
	t.byGroup[group], t.list = p, append(t.list, p)
}

// remove deletes a group. In list, visited groups stay before unvisited ones.
func (t *Table) remove(group string) {
	p := t.byGroup[group]
	if p.levels != nil {
		i := slices.Index(t.windows, p)
		t.windows = slices.Delete(t.windows, i, i+1)
		t.dropLevels(p, 0)
	}
	for _, in := range p.intents {
		t.forgetIntent(in)
	}
	t.bytes -= stateBytes(group, &p.State)
	if p.index < t.walked {
		t.walked--
		t.swap(p.index, t.walked)
	}
	last := len(t.list) - 1
	t.swap(p.index, last)
	t.list[last] = nil
	t.list = core.ShrinkSlice(t.list[:last])
	delete(t.byGroup, group)
	t.byGroup = core.ShrinkMap(t.byGroup, &t.peak)
	if len(t.byGroup) == 0 {
		t.setPartitionCount(0)
	}
}

func (t *Table) swap(a, b int) {
	t.list[a], t.list[b] = t.list[b], t.list[a]
	t.list[a].index, t.list[b].index = a, b
}

// snapshotVersion is the version of the snapshot's layout:
//
//	version u16 | groups u32 | in the order of names: name u16+bytes | owner i64 | offset i64 | last epoch i32 | time i64 | metadata u16+bytes
//
// A table with intents has intentsVersion instead. Its intents follow the groups, to the end:
//
//	term u32 | index u64 | position u32 | entry, as in a frame
//
// The states of dead letters are stored in the same way, as a Mark entry that is not staged. So is the
// partition count, as its own kind of entry.
const (
	snapshotVersion = 1
	intentsVersion  = 2
)

// AppendSnapshot appends the table to b.
func (t *Table) AppendSnapshot(b []byte) []byte {
	version, groups := uint16(snapshotVersion), t.names()
	if len(t.intents)+len(t.marks)+t.partitionCount > 0 {
		version = intentsVersion
	}
	b = binary.BigEndian.AppendUint16(b, version)
	b = binary.BigEndian.AppendUint32(b, uint32(len(t.byGroup)))
	for _, group := range groups {
		s := t.byGroup[group]
		b = binary.BigEndian.AppendUint16(b, uint16(len(group)))
		b = append(b, group...)
		b = binary.BigEndian.AppendUint64(b, uint64(s.Owner))
		b = binary.BigEndian.AppendUint64(b, uint64(s.Offset))
		b = binary.BigEndian.AppendUint32(b, uint32(s.LastEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(s.Time))
		b = binary.BigEndian.AppendUint16(b, uint16(len(s.Metadata)))
		b = append(b, s.Metadata...)
	}
	return t.appendIntents(b, groups)
}

// Restore replaces the table with the output of AppendSnapshot. Empty input means an empty table.
func (t *Table) Restore(b []byte) error {
	*t = Table{}
	if len(b) == 0 {
		return nil
	}
	bad := func() error {
		n := len(t.byGroup)
		*t = Table{}
		return fmt.Errorf("the stored consumer offsets (%d bytes) are corrupt after the first %d groups", len(b), n)
	}
	if len(b) < 6 || b[0] != 0 || b[1] != snapshotVersion && b[1] != intentsVersion {
		return fmt.Errorf("the stored consumer offsets (%d bytes) have an unsupported format; this build reads versions %d and %d",
			len(b), snapshotVersion, intentsVersion)
	}
	d := core.Decoder{Rest: b[2:]}
	for range d.U32() {
		group := readText(&d)
		s := State{
			Owner:     int64(d.U64()),
			Offset:    int64(d.U64()),
			LastEpoch: int32(d.U32()),
			Time:      int64(d.U64()),
			Metadata:  readText(&d),
		}
		if d.Failed || t.byGroup[group] != nil {
			return bad()
		}
		t.put(group, s)
	}
	if (len(d.Rest) != 0) != (b[1] == intentsVersion) || !t.restoreIntents(d.Rest) {
		return bad()
	}
	return nil
}

// readText reads a string with a 16-bit length.
func readText(d *core.Decoder) string { return string(d.Take(int(d.U16()))) }
