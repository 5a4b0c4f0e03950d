package group

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// A group's record is all of its stored state, as one value:
//
//	version u8 | kind u8 | used topics, with flagUsedTopics | last, epoch, empty since: uvarint
//	members uvarint, each: id, instance, client, host | epoch, session ms, rebalance ms, version | away u8 | pattern | names
//	topics uvarint, each: id 16 bytes | name | partitions uvarint, each
//	  of a stream group: holder+1, target+1 (indexes in the list of members) | epoch when held
//	  of a queue group: workers uvarint (0 for all subscribers of the topic), each: index+1
//
// Strings are a uvarint length and bytes, and numbers are uvarints. A classic group's record has
// more fields (classic_record.go). A queue group's record ends with its settings, if it has any
// (kafka_share.go).
const recordVersion = 1

// flagFetchesClaim is the bit of the kind byte that stores Group.fetchesClaim. It needs
// core.LevelTransactions.
const flagFetchesClaim = 0x80

// flagDeadLetters is the bit of the kind byte for deadLetterMatching.inherited. It needs core.LevelOperations.
const flagDeadLetters = 0x20

// flagUsedTopics is the bit of the kind byte which says that Group.usedTopics follows. It needs
// core.LevelJobs.
const flagUsedTopics = 0x40

// AppendRecord appends the record to b.
func (g *Group) AppendRecord(b []byte) []byte {
	kind := byte(g.Kind)
	if g.fetchesClaim {
		kind |= flagFetchesClaim
	}
	if g.deadLetters.inherited && g.deadLetters.mayStore {
		kind |= flagDeadLetters
	}
	if g.usedTopics.HasAll() {
		b = append(b, recordVersion, kind)
	} else {
		b = append(append(b, recordVersion, kind|flagUsedTopics), g.usedTopics[:]...)
	}
	for _, n := range []int64{g.LastEpoch, g.Epoch, g.EmptySince} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	b = binary.AppendUvarint(b, uint64(len(g.Members)))
	index := make(map[*Member]uint64, len(g.Members)+1)
	for i, m := range g.Members {
		index[m] = uint64(i) + 1
		for _, text := range []string{m.ID, m.Instance, m.Client, m.Host} {
			b = appendText(b, text)
		}
		for _, n := range []int64{m.Epoch, m.SessionTimeout / int64(time.Millisecond),
			m.RebalanceTimeout / int64(time.Millisecond), m.Version} {
			b = binary.AppendUvarint(b, uint64(n))
		}
		away := byte(0)
		if m.Away {
			away = 1
		}
		b = append(b, away)
		b = appendText(b, m.Pattern)
		b = binary.AppendUvarint(b, uint64(len(m.Names)))
		for _, name := range m.Names {
			b = appendText(b, name)
		}
	}
	b = binary.AppendUvarint(b, uint64(len(g.Topics)))
	for _, t := range g.Topics {
		b = append(b, t.ID[:]...)
		b = appendText(b, t.Name)
		b = binary.AppendUvarint(b, uint64(len(t.Partitions)))
		readers := -1
		if g.Kind == Queue {
			readers = len(g.subscribers(t))
		}
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if g.Kind == Queue {
				b = appendShared(b, p, index, readers)
				continue
			}
			b = binary.AppendUvarint(b, index[p.Holder])
			b = binary.AppendUvarint(b, index[p.Target])
			if p.Holder != nil {
				b = binary.AppendUvarint(b, uint64(p.Epoch))
			}
		}
	}
	if s := g.shareSettings; s.Earliest != 0 || s.LeaseMillis != 0 {
		return appendShareSettings(b, s)
	}
	return g.appendClassic(b)
}

func appendShared(b []byte, p *Partition, index map[*Member]uint64, readers int) []byte {
	if len(p.Workers) == readers {
		return append(b, 0)
	}
	b = binary.AppendUvarint(b, uint64(len(p.Workers)))
	for _, m := range p.Workers {
		b = binary.AppendUvarint(b, index[m])
	}
	return b
}

func appendText(b []byte, text string) []byte {
	b = binary.AppendUvarint(b, uint64(len(text)))
	return append(b, text...)
}

// parseRecord decodes a group's record. Every member's session starts at now.
func parseRecord(name string, b []byte, now int64) (*Group, error) {
	r := recordReader{b: b}
	if version := r.byte(); version != recordVersion {
		return nil, fmt.Errorf("stored group %s has format version %d, but this build reads version %d",
			core.Quote(name), version, recordVersion)
	}
	kind := r.byte()
	g := &Group{Name: name, Kind: Kind(kind &^ (flagFetchesClaim | flagUsedTopics | flagDeadLetters)),
		fetchesClaim: kind&flagFetchesClaim != 0,
		SizeMax:      core.GroupRecordBytesMax, AssignmentsMax: core.GroupAssignmentsMax}
	if kind&flagUsedTopics != 0 {
		copy(g.usedTopics[:], r.bytes(uint64(len(g.usedTopics))))
	}
	stored := kind&flagDeadLetters != 0
	g.deadLetters = deadLetterMatching{inherited: stored, mayStore: stored,
		undecided: !stored && g.Kind != Queue && kind&flagUsedTopics == 0}
	g.LastEpoch, g.Epoch, g.EmptySince = r.int(), r.int(), r.int()
	for n := r.count(); n > 0 && !r.bad; n-- {
		m := &Member{ID: r.text(), Instance: r.text(), Client: r.text(), Host: r.text(), LastHeartbeat: now}
		m.Epoch, m.SessionTimeout, m.RebalanceTimeout, m.Version = r.int(), r.int()*int64(time.Millisecond),
			r.int()*int64(time.Millisecond), r.int()
		m.Away = r.byte() == 1
		m.Pattern = r.text()
		for k := r.count(); k > 0 && !r.bad; k-- {
			m.Names = append(m.Names, r.text())
		}
		// Earlier releases stored patterns of any size. One that is too large matches no topic.
		var err error
		m.pattern, err = compile(m.Pattern)
		if err != nil && !errors.Is(err, core.ErrPatternTooLarge) {
			return nil, fmt.Errorf("stored group %s: %w", core.Quote(name), err)
		}
		g.Members = append(g.Members, m)
	}
	for n := r.count(); n > 0 && !r.bad; n-- {
		t := &Topic{}
		copy(t.ID[:], r.bytes(uint64(len(t.ID))))
		t.Name = r.text()
		var readers []*Member
		if g.Kind == Queue {
			readers = g.subscribers(t)
		}
		for k := r.count(); k > 0 && !r.bad; k-- {
			if g.Kind == Queue {
				t.Partitions = append(t.Partitions, Partition{Workers: r.shared(g, readers)})
				continue
			}
			p := Partition{Holder: r.member(g), Target: r.member(g)}
			if p.Holder != nil {
				p.Epoch = r.int()
			}
			t.Partitions = append(t.Partitions, p)
		}
		g.Topics = append(g.Topics, t)
	}
	if g.Kind == Queue && len(r.b) == shareSettingsBytes {
		g.shareSettings, r.b = parseShareSettings(r.b)
	}
	r.classic(g, now)
	if r.bad || len(r.b) != 0 {
		return nil, fmt.Errorf("stored group %s is corrupt: %d of its %d bytes are unexpected",
			core.Quote(name), len(r.b), len(b))
	}
	for _, m := range g.Members {
		if g.isRevoking(m) {
			m.RebalanceDeadline = now + m.RebalanceTimeout
		}
	}
	return g, nil
}

// recordReader reads values in sequence. After a failure, it returns zeros.
type recordReader struct {
	b   []byte
	bad bool
}

func (r *recordReader) bytes(n uint64) []byte {
	if r.bad || n > uint64(len(r.b)) {
		r.bad = true
		return nil
	}
	b := r.b[:n]
	r.b = r.b[n:]
	return b
}

func (r *recordReader) byte() byte {
	if b := r.bytes(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *recordReader) int() int64 {
	n, width := binary.Uvarint(r.b)
	if r.bad || width <= 0 || n > 1<<62 {
		r.bad = true
		return 0
	}
	r.b = r.b[width:]
	return int64(n)
}

// count reads the number of values that follow, each of which takes at least one byte.
func (r *recordReader) count() int64 {
	n := r.int()
	if n > int64(len(r.b)) {
		r.bad = true
		return 0
	}
	return n
}

func (r *recordReader) text() string { return string(r.bytes(uint64(r.int()))) }

// shared reads the members that share a partition.
func (r *recordReader) shared(g *Group, readers []*Member) []*Member {
	n := r.count()
	if n == 0 {
		return slices.Clone(readers)
	}
	list := make([]*Member, 0, n)
	for ; n > 0 && !r.bad; n-- {
		m := r.member(g)
		r.bad = r.bad || m == nil
		list = append(list, m)
	}
	return list
}

func (r *recordReader) member(g *Group) *Member {
	n := r.int()
	if n > int64(len(g.Members)) {
		r.bad = true
	}
	if n == 0 || r.bad {
		return nil
	}
	return g.Members[n-1]
}
