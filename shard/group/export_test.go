package group

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// What the package's tests look at, which are outside of it.

const DeletionsMax = deletionsMax
const LagDoubt = lagDoubt
const LagDoubtPart = lagDoubtPart
const LagEntriesMax = lagEntriesMax
const LagEntriesNow = lagEntriesNow
const LagMarksMax = lagMarksMax
const LooksPerSecond = looksPerSecond
const ShownMax = shownMax
const SweepMax = sweepMax

func (x *Coordinator) Add(g *Group) *coordinated  { return x.add(g) }
func (x *Coordinator) Allow(e *coordinated)       { x.allow(e) }
func (x *Coordinator) Dirty() []*coordinated      { return x.dirty }
func (x *Coordinator) Looks() *int                { return &x.looks }
func (x *Coordinator) MayLook() bool              { return x.mayLook() }
func (x *Coordinator) Partition() *port.Partition { return x.partition }
func (x *Coordinator) Peak() int                  { return x.peak }
func (x *Coordinator) Sorted() []string           { return x.sorted }
func (x *Coordinator) StampMillis() int64         { return x.stampMillis() }
func (x *Coordinator) Wanted(name string, kind Kind) (*coordinated, *proto.Error) {
	return x.wanted(name, kind)
}
func (x *Coordinator) Weight() int { return x.weight }
func (x *LagMarks) Learn(base core.Offset, end core.Offset, at int64, now int64) {
	x.learn(base, end, at, now)
}
func (x *LagMarks) Note(end core.Offset, now int64)                { x.note(end, now) }
func (x *LagMarks) Trim(oldest core.Offset)                        { x.trim(oldest) }
func (x *lagLooks) Reading() int                                   { return x.reading }
func (x *lagPass) ByName() *map[string]*Lag                        { return &x.byName }
func (x *lagPass) Looks() *lagLooks                                { return &x.looks }
func (x *lagPass) Machine() **Shard                                { return &x.shard }
func (x *lagPass) Next() *int                                      { return &x.next }
func (x *lagPass) Others() *Lag                                    { return &x.others }
func (x *lagPass) Running() *bool                                  { return &x.running }
func (x *lagPass) Step(entries int)                                { x.step(entries) }
func (x *lagPass) Sums() []*Lag                                    { return x.sums }
func (x LagMarks) Age(offset core.Offset, now int64) (int64, bool) { return x.age(offset, now) }
