package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

// commandVersion is the version of every command's layout that this build writes.
const commandVersion = 1

// The kinds of commands. The numbers are stored on disk and never reused.
const (
	kindTopicCreate             = 1
	kindTopicDelete             = 2
	kindTopicAlter              = 3
	kindProducerReserve         = 4
	kindNodeRegister            = 5
	kindFeatureFinalize         = 6
	kindNodeStart               = 7
	kindNodeDrain               = 8
	kindNodeRemove              = 9
	kindNodeReplace             = 10
	kindDefaultsSet             = 11
	kindTopicCreatePlaced       = 12 // TopicCreate with a placement
	kindTopicAlterPlaced        = 13 // TopicAlter with a placement
	kindPartitionsAssignLeaders = 14
	kindPartitionsActive        = 15
	kindPartitionsPlan          = 16
	kindNodeDecommission        = 20
	kindFactorSet               = 21
	kindBalanceSet              = 22

	// This kind encodes a FeatureFinalize above LevelFirst. It is separate from kindFeatureFinalize
	// because release 0.1 would accept any level in that kind. On finding this unknown kind
	// instead, release 0.1 refuses to start.
	kindFeatureFinalizeLater = 23

	kindNodeStartHistory   = 24 // NodeStart with a history
	kindNodeDowntime       = 27
	kindNodeMaintenance    = 28
	kindTopicCreatePinned  = 29 // TopicCreate with a placement that has pins
	kindTopicAlterPinned   = 30 // TopicAlter with a placement that has pins
	kindPartitionRepin     = 31
	kindAccessAlter        = 32
	kindLeaderRacksSet     = 33
	kindTopicUnpin         = 34
	kindRetentionDefaults  = 35
	kindFeatureRaise       = 36
	kindAccessAlterChecked = 39 // AccessAlter that must leave an administrator who can sign in
	kindGuarded            = 40
	kindBatch              = 48
	kindQueueAlter         = 56
	kindRemoteSet          = 64
)

// commandKinds has the lowest feature level of each kind, and a function that returns an empty command
// to decode into. A command's fields may need a higher level; see levelOf.
var commandKinds = map[uint8]struct {
	level core.Level
	empty func() Command
}{
	kindTopicCreate:             {core.LevelFirst, func() Command { return new(TopicCreate) }},
	kindTopicDelete:             {core.LevelFirst, func() Command { return new(TopicDelete) }},
	kindTopicAlter:              {core.LevelFirst, func() Command { return new(TopicAlter) }},
	kindProducerReserve:         {core.LevelFirst, func() Command { return new(ProducerReserve) }},
	kindNodeRegister:            {core.LevelFirst, func() Command { return new(NodeRegister) }},
	kindFeatureFinalize:         {core.LevelFirst, func() Command { return new(FeatureFinalize) }},
	kindNodeStart:               {core.LevelCluster, func() Command { return new(NodeStart) }},
	kindNodeDrain:               {core.LevelCluster, func() Command { return new(NodeDrain) }},
	kindNodeRemove:              {core.LevelCluster, func() Command { return new(NodeRemove) }},
	kindNodeReplace:             {core.LevelCluster, func() Command { return new(NodeReplace) }},
	kindDefaultsSet:             {core.LevelCluster, func() Command { return new(DefaultsSet) }},
	kindTopicCreatePlaced:       {core.LevelCluster, func() Command { return &TopicCreate{Placement: Placement{}} }},
	kindTopicAlterPlaced:        {core.LevelCluster, func() Command { return &TopicAlter{Placement: Placement{}} }},
	kindPartitionsAssignLeaders: {core.LevelCluster, func() Command { return new(PartitionsAssignLeaders) }},
	kindPartitionsActive:        {core.LevelCluster, func() Command { return new(PartitionsActive) }},
	kindPartitionsPlan:          {core.LevelCluster, func() Command { return new(PartitionsPlan) }},
	kindNodeDecommission:        {core.LevelCluster, func() Command { return new(NodeDecommission) }},
	kindFactorSet:               {core.LevelCluster, func() Command { return new(FactorSet) }},
	kindBalanceSet:              {core.LevelCluster, func() Command { return new(BalanceSet) }},
	kindFeatureFinalizeLater:    {core.LevelFirst, func() Command { return new(FeatureFinalize) }},
	kindNodeStartHistory:        {core.LevelSafeguards, func() Command { return &NodeStart{History: new(core.History)} }},
	kindNodeDowntime:            {core.LevelJobs, func() Command { return new(NodeDowntime) }},
	kindNodeMaintenance:         {core.LevelOperations, func() Command { return new(NodeMaintenance) }},
	kindTopicCreatePinned:       {core.LevelRecovery, func() Command { return &TopicCreate{Placement: Placement{}} }},
	kindTopicAlterPinned:        {core.LevelRecovery, func() Command { return &TopicAlter{Placement: Placement{}} }},
	kindPartitionRepin:          {core.LevelRecovery, func() Command { return new(PartitionRepin) }},
	kindAccessAlter:             {core.LevelCluster, func() Command { return new(AccessAlter) }},
	kindLeaderRacksSet:          {core.LevelHandover, func() Command { return new(LeaderRacksSet) }},
	kindTopicUnpin:              {core.LevelHandover, func() Command { return new(TopicUnpin) }},
	kindRetentionDefaults:       {core.LevelSafeDefaults, func() Command { return new(RetentionDefaults) }},
	kindFeatureRaise:            {core.LevelFirst, func() Command { return new(FeatureRaise) }},
	kindAccessAlterChecked:      {core.LevelIntegrity, func() Command { return &AccessAlter{access.Alteration{SignIn: access.Passwords}} }},
	kindGuarded:                 {core.LevelSafeguards, func() Command { return new(Guarded) }},
	kindBatch:                   {core.LevelSafeDefaults, func() Command { return new(Batch) }},
	kindQueueAlter:              {core.LevelQueues, func() Command { return new(QueueAlter) }},
	kindRemoteSet:               {core.LevelTiering, func() Command { return new(RemoteSet) }},
}

var (
	// ErrCommandUnknown reports a command whose version or kind comes from a newer build. Replay
	// must not continue past it.
	ErrCommandUnknown = errors.New("metadata command of an unknown version or kind: this data was written by a newer build, so run that build instead")
	// ErrCommandMalformed reports bytes that are not a valid command.
	ErrCommandMalformed = errors.New("metadata command is malformed")
)

// Command is one change of the metadata.
//
//	version u8 | kind u8 | the fields of the kind in the order of its struct
type Command interface {
	kind() uint8
	append(b []byte) []byte
	decode(r *reader)
}

// Setting is one key of a topic's configuration with its value as given.
type Setting struct {
	Key, Value string
}

// TopicCreate creates a topic. Apply assigns its partition IDs.
type TopicCreate struct {
	Topic      core.TopicID
	Name       string
	Partitions uint32
	Replicas   uint16
	Leader     core.NodeID // the node that holds the partitions, without a placement
	Overrides  []Setting   // in ascending order of keys
	Placement  Placement   // nil without a cluster
}

// TopicDelete deletes a topic.
type TopicDelete struct {
	Topic core.TopicID
}

// TopicAlter changes a topic's settings or adds partitions, all together.
type TopicAlter struct {
	Topic      core.TopicID
	Set        []Setting
	Unset      []string
	Partitions uint32 // the new count; 0 leaves it unchanged
	Leader     core.NodeID
	Placement  Placement // of the partitions that are added; nil without a cluster
}

// ProducerReserve reserves a block of producer IDs for a node.
type ProducerReserve struct {
	Node  core.NodeID
	Count uint32
}

// NodeRegister binds a node ID to the ID of its data directory.
type NodeRegister struct {
	Node        core.NodeID
	DirectoryID [16]byte
}

// FeatureFinalize raises the feature level, which lets nodes write that level's formats.
type FeatureFinalize struct {
	Level core.Level
}

// AppendCommand appends the command's encoding to b.
func AppendCommand(b []byte, c Command) []byte {
	return c.append(append(b, commandVersion, c.kind()))
}

// ParseCommand reads what AppendCommand wrote.
func ParseCommand(b []byte) (Command, error) {
	if len(b) < 2 {
		return nil, fmt.Errorf("%w: it is only %d bytes long", ErrCommandMalformed, len(b))
	}
	if b[0] != commandVersion {
		return nil, fmt.Errorf("%w: found version %d, but this build reads version %d", ErrCommandUnknown,
			b[0], commandVersion)
	}
	kind, known := commandKinds[b[1]]
	if !known {
		return nil, fmt.Errorf("%w: kind %d", ErrCommandUnknown, b[1])
	}
	c, r := kind.empty(), reader{core.Decoder{Rest: b[2:]}}
	c.decode(&r)
	if r.Failed {
		return nil, fmt.Errorf("%w: a command of kind %d is truncated", ErrCommandMalformed, b[1])
	}
	if len(r.Rest) != 0 {
		return nil, fmt.Errorf("%w: a command of kind %d has %d trailing bytes", ErrCommandMalformed, b[1],
			len(r.Rest))
	}
	if c.kind() != b[1] {
		return nil, fmt.Errorf("%w: a command of kind %d has the fields of kind %d", ErrCommandMalformed, b[1],
			c.kind())
	}
	return c, nil
}

func (*TopicDelete) kind() uint8     { return kindTopicDelete }
func (*ProducerReserve) kind() uint8 { return kindProducerReserve }
func (*NodeRegister) kind() uint8    { return kindNodeRegister }

func (c *FeatureFinalize) kind() uint8 {
	if c.Level > core.LevelFirst {
		return kindFeatureFinalizeLater
	}
	return kindFeatureFinalize
}

func (c *TopicCreate) kind() uint8 {
	if c.Placement.pinned() {
		return kindTopicCreatePinned
	}
	if c.Placement != nil {
		return kindTopicCreatePlaced
	}
	return kindTopicCreate
}

func (c *TopicAlter) kind() uint8 {
	if c.Placement.pinned() {
		return kindTopicAlterPinned
	}
	if c.Placement != nil {
		return kindTopicAlterPlaced
	}
	return kindTopicAlter
}

func (c *TopicCreate) append(b []byte) []byte {
	b = appendText(append(b, c.Topic[:]...), c.Name)
	b = binary.BigEndian.AppendUint32(b, c.Partitions)
	b = binary.BigEndian.AppendUint16(b, c.Replicas)
	b = binary.BigEndian.AppendUint32(b, uint32(c.Leader))
	return c.Placement.append(appendSettings(b, c.Overrides))
}

func (c *TopicCreate) decode(r *reader) {
	c.Topic, c.Name, c.Partitions, c.Replicas = r.id(), r.text(), r.U32(), r.U16()
	c.Leader, c.Overrides = core.NodeID(r.U32()), r.settings()
	if c.Placement != nil {
		c.Placement = r.placement()
	}
}

func (c *TopicDelete) append(b []byte) []byte { return append(b, c.Topic[:]...) }
func (c *TopicDelete) decode(r *reader)       { c.Topic = r.id() }

func (c *TopicAlter) append(b []byte) []byte {
	b = appendSettings(append(b, c.Topic[:]...), c.Set)
	b = appendList(b, c.Unset, appendText)
	b = binary.BigEndian.AppendUint32(b, c.Partitions)
	b = binary.BigEndian.AppendUint32(b, uint32(c.Leader))
	return c.Placement.append(b)
}

func (c *TopicAlter) decode(r *reader) {
	c.Topic, c.Set = r.id(), r.settings()
	for range r.count(4) {
		c.Unset = append(c.Unset, r.text())
	}
	c.Partitions, c.Leader = r.U32(), core.NodeID(r.U32())
	if c.Placement != nil {
		c.Placement = r.placement()
	}
}

func (c *ProducerReserve) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(c.Node))
	return binary.BigEndian.AppendUint32(b, c.Count)
}

func (c *ProducerReserve) decode(r *reader) { c.Node, c.Count = core.NodeID(r.U32()), r.U32() }

func (c *NodeRegister) append(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(c.Node)), c.DirectoryID[:]...)
}

func (c *NodeRegister) decode(r *reader) { c.Node, c.DirectoryID = core.NodeID(r.U32()), r.id() }

func (c *FeatureFinalize) append(b []byte) []byte {
	return binary.BigEndian.AppendUint16(b, uint16(c.Level))
}
func (c *FeatureFinalize) decode(r *reader) { c.Level = core.Level(r.U16()) }

func appendText(b []byte, text string) []byte {
	core.Assert(len(text) <= math.MaxUint32, "the length of a metadata string must fit in 32 bits")
	return append(binary.BigEndian.AppendUint32(b, uint32(len(text))), text...)
}

// appendList appends the number of items as a u32, and then each item.
func appendList[T any](b []byte, items []T, appendItem func([]byte, T) []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(items)))
	for _, item := range items {
		b = appendItem(b, item)
	}
	return b
}

func appendSettings(b []byte, settings []Setting) []byte {
	return appendList(b, settings, func(b []byte, s Setting) []byte { return appendText(appendText(b, s.Key), s.Value) })
}

// reader adds the field types of commands and snapshots to core.Decoder.
type reader struct{ core.Decoder }

func (r *reader) id() [16]byte { return [16]byte(r.Take(16)) }

func (r *reader) text() string { return string(r.Take(r.count(1))) }

// count reads a count of items of at least itemBytes each. It checks the count against the
// remaining input, so that a corrupt count cannot cause a huge allocation.
func (r *reader) count(itemBytes int) int {
	n := r.U32()
	if !r.Require(uint64(n)*uint64(itemBytes) <= uint64(len(r.Rest))) {
		return 0
	}
	return int(n)
}

func (r *reader) settings() (settings []Setting) {
	for range r.count(8) {
		settings = append(settings, Setting{r.text(), r.text()})
	}
	return settings
}
