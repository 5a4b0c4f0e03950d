package cluster

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Kafka clients remember leader epochs by topic name, and ignore a leader with a lower epoch. A
// recreated topic therefore starts above the epochs of the deleted one. See ADR 26.

// deletedTopicsMax bounds the remembered deletions to 12 KB in a snapshot. The oldest is forgotten first.
const deletedTopicsMax = 1000

// deletedTopic holds the highest leader epoch of the last deleted topic with a given name.
type deletedTopic struct {
	nameHash uint64
	epoch    core.LeaderEpoch
}

func hashName(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return binary.BigEndian.Uint64(sum[:])
}

// rememberDeleted records a topic's highest leader epoch. A single broker has no epochs in its metadata.
func (m *Metadata) rememberDeleted(topic *core.Topic) {
	deleted := deletedTopic{nameHash: hashName(topic.Name)}
	for i := range topic.Partitions {
		deleted.epoch = max(deleted.epoch, topic.Partitions[i].LeaderEpoch)
	}
	if m.featureLevel < core.LevelProgress || deleted.epoch == 0 || core.TopicReserved(topic.Name) {
		return
	}
	kept := slices.DeleteFunc(slices.Clone(m.deleted), func(d deletedTopic) bool { return d.nameHash == deleted.nameHash })
	if core.Term(deleted.epoch) < core.TermMax/2 { // otherwise the next topic could run out of epochs
		kept = append(kept, deleted)
	}
	m.deleted = kept[max(0, len(kept)-deletedTopicsMax):]
}

// firstEpoch returns the leader epoch in which a topic's new partitions start.
func (m *Metadata) firstEpoch(name string) core.LeaderEpoch {
	hash := hashName(name)
	for _, d := range m.deleted {
		if d.nameHash == hash {
			return d.epoch + 1
		}
	}
	return 1
}

// FirstEpoch implements core.FirstEpochOf. It returns 1 once the deletion has been forgotten.
func (v *view) FirstEpoch(id core.PartitionID) core.LeaderEpoch {
	if topic, _, state := v.state.Partition(id); state == PartitionLive && topic != nil {
		return v.state.firstEpoch(topic.Name)
	}
	return 1
}

func (m *Metadata) appendDeleted(b []byte) []byte {
	return appendList(b, m.deleted, func(b []byte, d deletedTopic) []byte {
		return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, d.nameHash), uint32(d.epoch))
	})
}

func (m *Metadata) restoreDeleted(r *reader) {
	for range r.count(8 + 4) {
		m.deleted = append(m.deleted, deletedTopic{r.U64(), core.LeaderEpoch(r.U32())})
	}
}
