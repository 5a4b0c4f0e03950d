package group

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Internals exported for the external test package.

const DeletionsMax = deletionsMax
const LagDoubt = lagErrorMax
const LagDoubtPart = lagErrorDivisor
const LagEntriesMax = lagEntriesMax
const LagEntriesNow = lagEntriesNow
const LagMarksMax = lagMarksMax
const LooksPerSecond = topicScansPerSecond
const ShownMax = reportedGroupsMax
const SweepMax = sweepMax

func (x *Coordinator) Add(g *Group) *groupState   { return x.add(g) }
func (x *Coordinator) Allow(e *groupState)        { x.setSizeLimit(e) }
func (x *Coordinator) Dirty() []*groupState       { return x.dirty }
func (x *Coordinator) Looks() *int                { return &x.scanBudget }
func (x *Coordinator) MayLook() bool              { return x.canScanTopics() }
func (x *Coordinator) Partition() *port.Partition { return x.partition }
func (x *Coordinator) Peak() int                  { return x.peak }
func (x *Coordinator) Sorted() []string           { return x.sorted }
func (x *Coordinator) StampMillis() int64         { return x.stampMillis() }
func (x *Coordinator) Wanted(name string, kind Kind) (*groupState, *proto.Error) {
	return x.getOrCreate(name, kind)
}
func (x *Coordinator) Weight() int { return x.size }
func (x *LagMarks) Learn(base core.Offset, end core.Offset, at int64, now int64) {
	x.learn(base, end, at, now)
}
func (x *LagMarks) Note(end core.Offset, now int64)                { x.observe(end, now) }
func (x *LagMarks) Trim(oldest core.Offset)                        { x.trim(oldest) }
func (x *lagLookups) Reading() int                                 { return x.reading }
func (x *lagPass) ByName() *map[string]*Lag                        { return &x.byName }
func (x *lagPass) Looks() *lagLookups                              { return &x.lookups }
func (x *lagPass) Machine() **Shard                                { return &x.shard }
func (x *lagPass) Next() *int                                      { return &x.next }
func (x *lagPass) Others() *Lag                                    { return &x.others }
func (x *lagPass) Running() *bool                                  { return &x.running }
func (x *lagPass) Step(entries int)                                { x.step(entries) }
func (x *lagPass) Sums() []*Lag                                    { return x.sums }
func (x LagMarks) Age(offset core.Offset, now int64) (int64, bool) { return x.age(offset, now) }
