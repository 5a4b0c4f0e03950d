package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

// These are the versions of the snapshot layout shown in doc.go. A version is written only once the
// cluster has reached the feature level that introduced it.
const (
	snapshotVersion            = 1
	snapshotVersionCluster     = 2
	snapshotVersionQueues      = 3
	snapshotVersionSafeguards  = 4
	snapshotVersionTiering     = 5
	snapshotVersionDowntime    = 6
	snapshotVersionMaintenance = 7
	snapshotVersionPins        = 8
	snapshotVersionDeleted     = 9
	snapshotVersionEdits       = 10
)

// AppendSnapshot appends the whole state to b. The same state always gives the
// same bytes.
func (m *Metadata) AppendSnapshot(b []byte) []byte {
	version := uint16(snapshotVersion)
	switch {
	case m.featureLevel >= core.LevelSafeDefaults:
		version = snapshotVersionEdits
	case len(m.deleted) > 0:
		version = snapshotVersionDeleted
	case m.pins.size > 0:
		version = snapshotVersionPins
	case slices.ContainsFunc(m.nodes, func(n Node) bool { return n.Maintenance }):
		version = snapshotVersionMaintenance
	case slices.ContainsFunc(m.nodes, func(n Node) bool { return n.Downtime != 0 }):
		version = snapshotVersionDowntime
	case len(m.remote.Tokens) > 0 || m.restoredEpoch != 0:
		version = snapshotVersionTiering
	case m.featureLevel >= core.LevelSafeguards:
		version = snapshotVersionSafeguards
	case m.featureLevel >= core.LevelQueues:
		version = snapshotVersionQueues
	case m.featureLevel >= core.LevelCluster:
		version = snapshotVersionCluster
	}
	b = binary.BigEndian.AppendUint16(b, version)
	b = binary.BigEndian.AppendUint64(b, m.epoch)
	b = binary.BigEndian.AppendUint64(b, uint64(m.ids.next))
	if m.ids.striped() {
		b = binary.BigEndian.AppendUint64(b, uint64(m.ids.hashedEnd))
	}
	b = binary.BigEndian.AppendUint64(b, uint64(m.producerNext))
	b = binary.BigEndian.AppendUint16(b, uint16(m.featureLevel))
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.nodes)))
	for _, n := range m.nodes {
		b = append(binary.BigEndian.AppendUint32(b, uint32(n.ID)), n.DirectoryID[:]...)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(m.byName.size))
	for _, topic := range m.byName.all {
		b = appendTopic(b, topic)
	}
	if version >= snapshotVersionCluster {
		b = m.appendCluster(b)
		b = appendText(b, string(m.access.Append(nil)))
	}
	if version >= snapshotVersionQueues {
		b = m.appendQueueGroups(b)
	}
	if version >= snapshotVersionSafeguards {
		for i := range m.nodes {
			b = m.nodes[i].Token.Append(b)
		}
		b = m.appendGuards(b)
	}
	if version >= snapshotVersionTiering {
		b = m.appendRemote(b)
	}
	if version >= snapshotVersionDowntime {
		for i := range m.nodes {
			b = binary.BigEndian.AppendUint64(b, uint64(m.nodes[i].Downtime))
		}
	}
	if version >= snapshotVersionMaintenance {
		for i := range m.nodes {
			b = appendBool(b, m.nodes[i].Maintenance)
		}
	}
	if version >= snapshotVersionPins {
		b = m.appendPins(b)
	}
	if version >= snapshotVersionDeleted {
		b = m.appendDeleted(b)
	}
	if version >= snapshotVersionEdits {
		if b = appendBool(m.edits.append(b), m.retention != nil); m.retention != nil {
			b = m.retention.append(b)
		}
	}
	return b
}

// appendCluster appends the state that a standalone broker does not have.
func (m *Metadata) appendCluster(b []byte) []byte {
	for i := range m.nodes {
		n := &m.nodes[i]
		b = (&NodeStart{n.ID, n.DirectoryID, n.Start, n.Level, n.ReplicasMax, n.Rack,
			n.Listeners, n.Shards, nil}).append(b)
		b = append(appendBool(appendBool(b, n.Draining), n.Decommissioning), n.Replacement[:]...)
	}
	b = appendBool(b, m.balancing)
	b = appendList(b, m.retired, func(b []byte, directoryID [16]byte) []byte { return append(b, directoryID[:]...) })
	b = appendBool(b, m.defaults != nil)
	if m.defaults != nil {
		b = appendSettings(b, m.defaults.settings)
	}
	count, at := uint32(0), len(b)
	b = append(b, 0, 0, 0, 0)
	for _, topic := range m.byName.all {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			u, open := m.transitions.get(p.ID)
			if p.Voters == nil && !open {
				continue
			}
			count++
			b = binary.BigEndian.AppendUint64(b, uint64(p.ID))
			b = binary.BigEndian.AppendUint32(b, uint32(p.LeaderEpoch))
			b = appendNodes(appendNodes(appendNodes(b, p.Voters), u.base), u.target)
		}
	}
	binary.BigEndian.PutUint32(b[at:], count)
	return b
}

func appendTopic(b []byte, topic *core.Topic) []byte {
	b = appendText(append(b, topic.ID[:]...), topic.Name)
	b = binary.BigEndian.AppendUint16(b, uint16(topic.Replicas))
	b = appendList(b, runs(topic.Partitions), func(b []byte, run idRun) []byte {
		b = binary.BigEndian.AppendUint64(b, uint64(run.first))
		b = binary.BigEndian.AppendUint32(b, run.count)
		return binary.BigEndian.AppendUint32(b, uint32(run.leader))
	})
	return appendSettings(b, settingsOf(topic.Overrides))
}

// Restore replaces the state with a snapshot. On error the state is unchanged.
func (m *Metadata) Restore(snapshot []byte) error {
	r := reader{core.Decoder{Rest: snapshot}}
	version := r.U16()
	if r.Failed || version < snapshotVersion || version > snapshotVersionEdits {
		return fmt.Errorf("the metadata snapshot has version %d, but this build reads versions %d to %d",
			version, snapshotVersion, snapshotVersionEdits)
	}
	fresh := NewMetadata(m.options)
	fresh.epoch = r.U64()
	fresh.leadersEpoch = fresh.epoch
	fresh.ids.next = core.PartitionID(r.U64())
	if fresh.ids.striped() {
		fresh.ids.hashedEnd = core.PartitionID(r.U64())
	}
	fresh.producerNext = core.ProducerID(r.U64())
	fresh.featureLevel = core.Level(r.U16())
	for range r.count(4 + 16) {
		fresh.nodes = append(fresh.nodes, Node{ID: core.NodeID(r.U32()), DirectoryID: r.id()})
	}
	for range r.count(16 + 4 + 2 + 4 + 4) {
		if err := fresh.restoreTopic(&r); err != nil {
			return err
		}
	}
	if version >= snapshotVersionCluster {
		if err := fresh.restoreCluster(&r); err != nil {
			return err
		}
		var err error
		if fresh.access, err = access.ParsePolicy([]byte(r.text())); err != nil {
			return fmt.Errorf("metadata snapshot: %w", err)
		}
	}
	if version >= snapshotVersionQueues {
		if err := fresh.restoreQueueGroups(&r); err != nil {
			return fmt.Errorf("metadata snapshot: %w", err)
		}
	}
	if version >= snapshotVersionSafeguards {
		for i := range fresh.nodes {
			fresh.nodes[i].Token = core.ParseStartToken(r.Take(core.StartTokenBytes))
		}
		fresh.restoreGuards(&r)
	}
	if version >= snapshotVersionTiering {
		if err := fresh.restoreRemote(&r); err != nil {
			return err
		}
	}
	if version >= snapshotVersionDowntime {
		for i := range fresh.nodes {
			fresh.nodes[i].Downtime = time.Duration(r.U64())
		}
	}
	if version >= snapshotVersionMaintenance {
		for i := range fresh.nodes {
			fresh.nodes[i].Maintenance = r.bool()
		}
	}
	if version >= snapshotVersionPins {
		fresh.restorePins(&r)
	}
	if version >= snapshotVersionDeleted {
		fresh.restoreDeleted(&r)
	}
	if version >= snapshotVersionEdits {
		if fresh.edits.decode(&r); r.bool() {
			var recorded RetentionDefaults
			recorded.decode(&r)
			fresh.recordRetention(recorded, new(Change))
		}
	}
	if !r.Finished() {
		return fmt.Errorf("the metadata snapshot (%d bytes) is truncated or has trailing bytes",
			len(snapshot))
	}
	fresh.recount()
	fresh.adjustCoordinatorTopics()
	*m = *fresh
	return nil
}

// restoreCluster reads what appendCluster wrote. It may modify the topics in place, because nothing
// else refers to them yet.
func (m *Metadata) restoreCluster(r *reader) error {
	for i := range m.nodes {
		n, c := &m.nodes[i], NodeStart{}
		c.decode(r)
		n.Start, n.Level, n.ReplicasMax = c.Start, c.Level, c.ReplicasMax
		n.Rack, n.Listeners, n.Shards = c.Rack, c.Listeners, c.Shards
		n.Draining, n.Decommissioning, n.Replacement = r.bool(), r.bool(), r.id()
	}
	m.balancing = r.bool()
	for range r.count(16) {
		m.retired = append(m.retired, r.id())
	}
	if r.bool() {
		m.defaults = m.readDefaults(r.settings())
		m.configure()
	}
	for range r.count(8 + 4 + 3) {
		id, epoch := core.PartitionID(r.U64()), core.LeaderEpoch(r.U32())
		voters, base, target := r.nodes(), r.nodes(), r.nodes()
		topic, number, state := m.Partition(id)
		if state != PartitionLive || topic == nil || int(number) >= len(topic.Partitions) {
			return fmt.Errorf("metadata snapshot: partition %d has replicas but does not belong to a topic",
				id)
		}
		p := &topic.Partitions[number]
		p.LeaderEpoch, p.Voters = epoch, voters
		m.setTransition(id, base, target)
	}
	return nil
}

func (m *Metadata) restoreTopic(r *reader) error {
	topic := &core.Topic{ID: r.id(), Name: r.text(), Replicas: int(r.U16()),
		Overrides: map[string]string{}}
	for range r.count(8 + 4 + 4) {
		first, count, leader := core.PartitionID(r.U64()), r.U32(), core.NodeID(r.U32())
		if !m.ids.assigned(first) || !m.ids.assigned(first+core.PartitionID(count)-1) ||
			len(topic.Partitions)+int(count) > core.PartitionsPerTopicMax {
			return fmt.Errorf("metadata snapshot: topic %s has partition IDs that were never assigned",
				core.Quote(topic.Name))
		}
		m.rangePut(first, partitionRange{topic.ID, core.PartitionNumber(len(topic.Partitions)),
			count})
		for i := range count {
			topic.Partitions = append(topic.Partitions,
				core.TopicPartition{ID: first + core.PartitionID(i), Leader: leader,
					LeaderEpoch: -1})
		}
	}
	topic.Partitions = slices.Clip(topic.Partitions)
	putSettings(topic.Overrides, r.settings())
	topic.Config = m.config(topic)
	m.partitions += len(topic.Partitions)
	m.topicPut(topic, "")
	return nil
}
