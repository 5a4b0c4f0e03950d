package group

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Internals exported for the external test package.

const DeletionsMax = deletionsMax
const LooksPerSecond = topicScansPerSecond
const OffsetRPCsMax = offsetRPCsMax
const SweepMax = sweepMax

func (x *Coordinator) Add(g *Group) *groupState   { return x.add(g) }
func (x *Coordinator) Allow(e *groupState)        { x.configure(e) }
func (x *Coordinator) Dirty() []*groupState       { return x.dirty }
func (x *Coordinator) Looks() *int                { return &x.scanBudget }
func (x *Coordinator) MayLook() bool              { return x.canScanTopics() }
func (x *Coordinator) Partition() *port.Partition { return x.partition }
func (x *Coordinator) MayLackGroups() bool        { return x.mayLackGroups() }
func (x *Coordinator) StartSurvey()               { x.startSurvey() }
func (x *Coordinator) Peak() int                  { return x.peak }
func (x *Coordinator) Sorted() []string           { return x.sorted }
func (x *Coordinator) StampMillis() int64         { return x.stampMillis() }
func (x *Coordinator) Wanted(name string, kind Kind) (*groupState, *proto.Error) {
	return x.getOrCreate(name, kind)
}
func (x *Coordinator) Weight() int          { return x.size }
func (x *Coordinator) Remove(e *groupState) { x.remove(e) }
func (x *Coordinator) IndexBytes() *int     { return &x.indexBytes }

const IndexBytesMax = indexBytesMax

// LogEra appends an entry that leaves the coordinator's successors in an era, as a restore does.
func (x *Coordinator) LogEra(era int64) error {
	floor := binary.BigEndian.AppendUint64(nil, uint64(era*epochsPerEra))
	payload := appendGroupEntry([]byte{groupFrameVersion}, groupEntryTombstone, "gone", floor)
	_, err := x.partition.Replica.AppendControl(format.FrameState, payload, core.DurabilitySync)
	return err
}
