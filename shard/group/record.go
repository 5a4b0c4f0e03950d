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
//
// A record with flagWide has these fields before the members:
//
//	names | subscriptions uvarint, each: pattern | size of its names | spans uvarint, each: gap | length
//
// A member then has its subscription's index+1 instead of a pattern and names. A topic has the index+1 of
// its name, or 0 and the name.
const recordVersion = 1

// flagFetchesClaim is the bit of the kind byte that stores Group.fetchesClaim. It needs
// core.LevelTransactions.
const flagFetchesClaim = 0x80

// flagDeadLetters is the bit of the kind byte for deadLetterMatching.inherited. It needs core.LevelOperations.
const flagDeadLetters = 0x20

// flagUsedTopics is the bit of the kind byte which says that Group.usedTopics follows. It needs
// core.LevelJobs.
const flagUsedTopics = 0x40

// flagWide is the bit of the kind byte for Group.wide. It needs core.LevelOperations.
const flagWide = 0x10

// flagKindGuessed is the bit of the kind byte for Group.kindGuessed. It needs core.LevelIntegrity.
const flagKindGuessed = 0x08

// flagPatternsResolved is the bit of the kind byte for deadLetterMatching.resolved. It needs core.LevelSafeDefaults.
const flagPatternsResolved = 0x04

// AppendRecord appends the record to b.
func (g *Group) AppendRecord(b []byte) []byte {
	kind, wide := byte(g.Kind), g.wide && !g.storesOutline()
	if wide {
		kind |= flagWide
	}
	if g.fetchesClaim {
		kind |= flagFetchesClaim
	}
	if g.kindGuessed {
		kind |= flagKindGuessed
	}
	if g.deadLetters.inherited {
		kind |= flagDeadLetters
	}
	if g.deadLetters.resolved {
		kind |= flagPatternsResolved
	}
	if g.usedTopics.HasAll() {
		b = append(b, recordVersion, kind)
	} else {
		b = append(append(b, recordVersion, kind|flagUsedTopics), g.usedTopics[:]...)
	}
	for _, n := range []int64{g.LastEpoch, g.Epoch, g.EmptySince} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	if wide {
		b = binary.AppendUvarint(appendNames(b, g.names.list), uint64(len(g.subscriptions)))
		for i, s := range g.subscriptions {
			b, s.index = s.appendTo(b), i
		}
	}
	b = g.appendTopics(g.appendMembers(b, wide))
	if s := g.shareSettings; s.Earliest != 0 || s.LeaseMillis != 0 {
		return appendShareSettings(b, s)
	}
	return g.appendClassic(b)
}

func (g *Group) appendMembers(b []byte, wide bool) []byte {
	b = binary.AppendUvarint(b, uint64(len(g.Members)))
	for _, m := range g.Members {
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
		switch s := m.subscription; {
		case s == nil && wide:
			b = append(b, 0)
		case s == nil:
			b = append(b, 0, 0)
		case wide:
			b = binary.AppendUvarint(b, uint64(s.index+1))
		default:
			b = appendNames(appendText(b, s.pattern), sortedNames(g.names.list, s.names))
		}
	}
	return b
}

func (g *Group) appendTopics(b []byte) []byte {
	var readers [][]*Member
	if g.indexMembers(); g.Kind == Queue {
		readers = g.subscriberLists()
	}
	b = binary.AppendUvarint(b, uint64(len(g.Topics)))
	for i, t := range g.Topics {
		if b = append(b, t.ID[:]...); g.wide {
			b = binary.AppendUvarint(b, uint64(t.listed+1))
		}
		if !g.wide || t.listed < 0 {
			b = appendText(b, t.Name)
		}
		b = binary.AppendUvarint(b, uint64(len(t.Partitions)))
		for k := range t.Partitions {
			p := &t.Partitions[k]
			if g.Kind == Queue {
				b = appendShared(b, p, len(readers[i]))
			} else if b = appendMember(appendMember(b, p.Holder), p.Target); p.Holder != nil {
				b = binary.AppendUvarint(b, uint64(p.Epoch))
			}
		}
	}
	return b
}

func appendMember(b []byte, m *Member) []byte {
	if m == nil {
		return append(b, 0)
	}
	return binary.AppendUvarint(b, uint64(m.index+1))
}

func appendShared(b []byte, p *Partition, readers int) []byte {
	if len(p.Workers) == readers {
		return append(b, 0)
	}
	b = binary.AppendUvarint(b, uint64(len(p.Workers)))
	for _, m := range p.Workers {
		b = appendMember(b, m)
	}
	return b
}

func appendText[T string | []byte](b []byte, text T) []byte {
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
	g := &Group{Name: name, Kind: Kind(kind &^ (flagFetchesClaim | flagUsedTopics | flagDeadLetters | flagWide | flagKindGuessed | flagPatternsResolved)),
		wide:         kind&flagWide != 0,
		fetchesClaim: kind&flagFetchesClaim != 0, kindGuessed: kind&flagKindGuessed != 0,
		SizeMax: core.GroupRecordBytesMax, AssignmentsMax: core.GroupAssignmentsMax}
	if kind&flagUsedTopics != 0 {
		copy(g.usedTopics[:], r.bytes(uint64(len(g.usedTopics))))
	}
	g.LastEpoch, g.Epoch, g.EmptySince = r.int(), r.int(), r.int()
	r.members(g, now)
	g.restoreMatching(kind)
	for _, s := range g.subscriptions {
		// Earlier releases stored patterns of any size. One that is too large matches no topic.
		var err error
		if s.compiled, err = compile(s.pattern); err != nil && !errors.Is(err, core.ErrPatternTooLarge) {
			return nil, fmt.Errorf("stored group %s: %w", core.Quote(name), err)
		}
	}
	r.topics(g)
	if g.Kind == Queue && len(r.b) == shareSettingsBytes {
		g.shareSettings, r.b = parseShareSettings(r.b)
	}
	r.classic(g, now)
	unsubscribed := func(m *Member) bool { return m.subscription == nil }
	if r.bad || len(r.b) != 0 || g.classic == nil && slices.ContainsFunc(g.Members, unsubscribed) {
		return nil, fmt.Errorf("stored group %s is corrupt: %d of its %d bytes are unexpected",
			core.Quote(name), len(r.b), len(b))
	}
	var readers [][]*Member
	for i, t := range g.Topics {
		for k := range t.Partitions {
			switch p := &t.Partitions[k]; {
			case g.Kind == Queue && p.Workers == nil:
				if readers == nil {
					readers = g.subscriberLists()
				}
				p.Workers = slices.Clone(readers[i])
			case p.Holder != p.Target:
				if g.moving++; p.Holder != nil {
					p.Holder.RebalanceDeadline = now + p.Holder.RebalanceTimeout
				}
			}
		}
	}
	return g, nil
}

func (r *recordReader) members(g *Group, now int64) {
	if g.wide {
		names := r.names()
		g.names = nameTable{list: names, size: namesSize(names)}
		for n := r.count(); n > 0 && !r.bad; n-- {
			g.subscriptions = append(g.subscriptions, r.subscription(len(names)))
		}
	}
	for n := r.count(); n > 0 && !r.bad; n-- {
		m := &Member{ID: r.text(), Instance: r.text(), Client: r.text(), Host: r.text(), LastHeartbeat: now}
		m.Epoch, m.SessionTimeout, m.RebalanceTimeout, m.Version = r.int(), r.int()*int64(time.Millisecond),
			r.int()*int64(time.Millisecond), r.int()
		if m.Away = r.byte() == 1; !g.wide {
			pattern := r.text()
			g.subscribe(m, g.subscriptionTo(r.names(), pattern))
		} else if i := r.index(len(g.subscriptions) + 1); i > 0 {
			m.subscription = g.subscriptions[i-1]
			m.subscription.members++
		}
		g.Members = append(g.Members, m)
		g.countMember(m)
	}
}

func (r *recordReader) topics(g *Group) {
	for n := r.count(); n > 0 && !r.bad; n-- {
		t := &Topic{listed: -1}
		if copy(t.ID[:], r.bytes(uint64(len(t.ID)))); g.wide {
			t.listed = r.index(len(g.names.list)+1) - 1
		}
		if t.listed < 0 {
			t.Name = r.text()
		} else {
			t.Name = g.names.list[t.listed]
		}
		t.Partitions = make([]Partition, r.count())
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if g.Kind == Queue {
				p.Workers = r.shared(g)
			} else if p.Holder, p.Target = r.member(g), r.member(g); p.Holder != nil {
				p.Epoch = r.int()
			}
		}
		g.Topics = append(g.Topics, t)
	}
	if !g.wide {
		g.findTopicNames()
	}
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

// index reads a number that must be below limit.
func (r *recordReader) index(limit int) int {
	n := r.int()
	if n >= int64(limit) {
		r.bad = true
		return 0
	}
	return int(n)
}

func (r *recordReader) text() string { return string(r.bytes(uint64(r.int()))) }

// shared reads the members that share a partition. It returns nil for all subscribers.
func (r *recordReader) shared(g *Group) []*Member {
	n := r.count()
	if n == 0 {
		return nil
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
	if n := r.index(len(g.Members) + 1); n > 0 {
		return g.Members[n-1]
	}
	return nil
}
