package cluster

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A Batch has too many subjects for the slots of a Guard, which any other change would hit. From core.LevelSafeDefaults
// on, the metadata therefore remembers exactly which topics, groups and principals have changed recently. See ADR 28.

// editsPerGeneration limits the remembered edits to 256 KiB in a snapshot.
const editsPerGeneration = 8192

// A subjectID is the hash of a subject.
type subjectID = uint64

// edits holds the epoch in which each subject was last changed. A full recent generation replaces the older one.
//
// Invariant: every subject that was changed after the epoch since is in one of the generations.
type edits struct {
	since         uint64
	recent, older tree[subjectID, uint64]
}

func newEdits() edits {
	empty := tree[subjectID, uint64]{compare: cmp.Compare[subjectID]}
	return edits{recent: empty, older: empty}
}

func (e *edits) record(id subjectID, epoch uint64) {
	if _, known := e.recent.get(id); !known && e.recent.size >= editsPerGeneration {
		for _, forgotten := range e.older.all {
			e.since = max(e.since, forgotten)
		}
		e.older, e.recent = e.recent, newEdits().recent
	}
	e.recent = e.recent.with(id, epoch)
}

// last returns the last epoch in which a subject may have changed.
func (e *edits) last(id subjectID) uint64 { return max(e.since, e.recent.value(id), e.older.value(id)) }

// Basis is the condition under which a Batch may be applied: none of its subjects has changed since an epoch.
type Basis struct {
	Seen     uint64      // the client's metadata epoch; 0 if there is no condition
	Subjects []subjectID // ascending
}

// BasisOf returns the condition for a batch of admin requests that were planned at the epoch seen.
func (m *Metadata) BasisOf(seen uint64, requests []any) Basis {
	b := Basis{Seen: seen}
	add := func(subject ...any) { b.Subjects = append(b.Subjects, idOfSubject(subject...)) }
	for _, request := range requests {
		m.visitSubjects(request, add)
		if r, ok := request.(*proto.AlterTopicRequest); ok && (slices.ContainsFunc(r.Unset, isMirrorState) ||
			slices.ContainsFunc(r.Set, func(s proto.TopicConfig) bool { return isMirrorState(s.Key) })) {
			add("mirror", r.Name)
		}
	}
	slices.Sort(b.Subjects)
	b.Subjects = slices.Compact(b.Subjects)
	return b
}

// CheckBasis returns an error if one of the subjects has changed since the epoch that the client saw.
func (m *Metadata) CheckBasis(b *Basis) *proto.Error {
	for _, id := range b.Subjects {
		if at := m.edits.last(id); b.Seen != 0 && at > b.Seen {
			return m.staleError(b.Seen, at)
		}
	}
	return nil
}

func idOfSubject(subject ...any) subjectID { return hashName(string(subjectText(subject...))) }

// isMirrorState reports whether a key is one that a mirror keeps up to date while it runs. Those keys of a topic are a
// subject of their own. The key "mirror" isn't among them, because a promotion changes what a plan may do to the topic.
func isMirrorState(key string) bool { return strings.HasPrefix(key, "mirror.") }

// editedBy returns the subjects that a command is about to change.
func (m *Metadata) editedBy(command Command) (ids []subjectID) {
	if m.featureLevel < core.LevelSafeDefaults {
		return nil
	}
	addTopic := func(kind string, id core.TopicID) {
		if topic, exists := m.byID.get(id); exists {
			ids = append(ids, idOfSubject(kind, topic.Name))
		}
	}
	switch c := command.(type) {
	case *TopicAlter:
		keys := slices.Clone(c.Unset)
		for _, s := range c.Set {
			keys = append(keys, s.Key)
		}
		if slices.ContainsFunc(keys, isMirrorState) {
			addTopic("mirror", c.Topic)
		}
		if c.Partitions != 0 || len(slices.DeleteFunc(keys, isMirrorState)) > 0 {
			addTopic("topic", c.Topic)
		}
	case *TopicDelete:
		addTopic("topic", c.Topic)
	case *FactorSet:
		addTopic("topic", c.Topic)
	case *QueueAlter:
		ids = append(ids, idOfSubject("group", c.Group))
	case *AccessAlter:
		for i := range c.Changes {
			name, _ := access.ChangedPrincipal(&c.Changes[i])
			ids = append(ids, idOfSubject("principal", name))
		}
	}
	return ids
}

// append appends the edits' part of a snapshot.
func (e *edits) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, e.since)
	for _, generation := range []tree[subjectID, uint64]{e.recent, e.older} {
		b = binary.BigEndian.AppendUint32(b, uint32(generation.size))
		for id, epoch := range generation.all {
			b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id), epoch)
		}
	}
	return b
}

func (e *edits) decode(r *reader) {
	e.since = r.U64()
	for _, generation := range []*tree[subjectID, uint64]{&e.recent, &e.older} {
		for range r.count(8 + 8) {
			*generation = generation.with(r.U64(), r.U64())
		}
	}
}
