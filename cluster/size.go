package cluster

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A snapshot of the metadata must fit in core.StateOwnerBytesMax. Topics, users and grants are
// counted against the limits below. The remainder is for nodes, queue group settings and the log
// entries that are stored with a snapshot. From core.LevelSafeguards on, Apply enforces the limits,
// so they and the estimate can change only with a feature level.
const (
	// partitionsBytesMax is the size up to which topics, partitions and replicas can be added.
	partitionsBytesMax = 12 << 20
	// settingsBytesMax is higher than partitionsBytesMax. Once that limit is reached, internal
	// topics can still be created, and an operator can still change settings and grants.
	settingsBytesMax = 13 << 20
	// snapshotBytesMax is the limit for metadata that already exceeds settingsBytesMax. That can
	// happen because release 0.2 had no limit. This limit applies to the snapshot's real size, not
	// the estimate. It is checked only when a command is planned, not when it is applied.
	snapshotBytesMax = core.StateOwnerBytesMax - 512<<10
)

// footprint is an upper estimate of the bytes that topics take in a snapshot.
type footprint struct {
	topics   int
	replicas int // stored only by a cluster
}

// add adds a topic (sign 1) or subtracts it (sign -1). It assumes that every partition is in the
// middle of a failover, which stores its replicas twice.
func (f *footprint) add(topic *core.Topic, sign int) {
	const topicBytes, runBytes, leaderAssignmentBytes, nodeBytes = 30, 16, 15, 4
	bytes := topicBytes + len(topic.Name) + runBytes*len(topic.Partitions)
	for key, value := range topic.Overrides {
		bytes += 8 + len(key) + len(value)
	}
	f.topics += sign * bytes
	f.replicas += sign * len(topic.Partitions) *
		(leaderAssignmentBytes + 2*nodeBytes*topic.Factor(core.ReplicasMax))
}

func (m *Metadata) sizeBytes() int {
	bytes := m.footprint.topics + m.access.Bytes()
	if m.Clustered() {
		bytes += m.footprint.replicas
	}
	return bytes
}

// sizeLimit returns the estimate beyond which a command must not grow the metadata, or 0 if there
// is none.
func sizeLimit(c Command) int {
	switch c := c.(type) {
	case *TopicCreate:
		if _, scheduled := proto.ScheduledFor(c.Name); scheduled || core.IsCoordinatorTopic(c.Name) {
			return settingsBytesMax
		}
		return partitionsBytesMax
	case *TopicAlter:
		if c.Partitions == 0 {
			return settingsBytesMax
		}
		return partitionsBytesMax
	case *FactorSet:
		return partitionsBytesMax
	case *AccessAlter, *PartitionRepin:
		return settingsBytesMax
	}
	return 0
}

// Fits returns an error if a command would make the metadata too large for a snapshot.
func (m *Metadata) Fits(c Command) *proto.Error {
	// Finalizing a feature level is checked too, because it can add a setting to every topic.
	if _, finalizes := c.(*FeatureFinalize); !finalizes && sizeLimit(c) == 0 {
		return nil
	}
	after := m.Clone()
	_ = after.apply(c, new(Change)) // a command that is rejected adds nothing
	return after.checkSize(m, c)
}

// After returns a copy of the state with a command applied, or an error if the command is rejected or doesn't fit.
func (m *Metadata) After(c Command) (*Metadata, *proto.Error) {
	after := m.Clone()
	if _, err := after.Apply(c); err != nil || sizeLimit(c) == 0 {
		return after, err
	}
	return after, after.checkSize(m, c)
}

// checkSize is Fits for the state after a command.
func (m *Metadata) checkSize(before *Metadata, c Command) *proto.Error {
	if err := m.checkGrowth(before, c); err != nil {
		return err
	}
	if m.sizeBytes() > max(settingsBytesMax, before.sizeBytes()) {
		if size := len(m.AppendSnapshot(nil)); size > snapshotBytesMax {
			return tooLarge(size, snapshotBytesMax)
		}
	}
	return nil
}

// checkGrowth compares the state after a command with the one before it.
func (m *Metadata) checkGrowth(before *Metadata, c Command) *proto.Error {
	size, limit := m.sizeBytes(), sizeLimit(c)
	inherited := limit == settingsBytesMax && before.sizeBytes() > limit // see snapshotBytesMax
	if limit == 0 || inherited || size <= max(limit, before.sizeBytes()) {
		return nil
	}
	return tooLarge(size, limit)
}

func tooLarge(size, limit int) *proto.Error {
	return proto.CodeInvalidRequest.Errorf(
		"the change would grow the metadata to %d bytes, but the limit is %d: delete unused topics, users or grants, or use fewer partitions or replicas",
		size, limit)
}

// applyAllowed applies a command unless the feature level or the size of the metadata forbids it.
// Commands that fit when they were planned can be too large together.
func (m *Metadata) applyAllowed(c Command, change *Change) *proto.Error {
	if err := m.Allowed(c); err != nil {
		return err
	}
	if m.featureLevel < core.LevelSafeguards || sizeLimit(c) == 0 {
		return m.apply(c, change)
	}
	before := m.Clone()
	if err := m.apply(c, change); err != nil {
		return err
	}
	err := m.checkGrowth(before, c)
	if err != nil {
		*m, *change = *before, Change{Epoch: m.epoch}
	}
	return err
}
