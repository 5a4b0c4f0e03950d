package progress

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Internals exported for the external test package.

const LagDoubt = lagErrorMax
const LagDoubtPart = lagErrorDivisor
const LagEntriesMax = lagEntriesMax
const LagEntriesNow = lagEntriesNow
const LagMarksMax = lagMarksMax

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
func (x *lagPass) Step(entries int)                                { x.step(entries, port.TimeSlice{}) }
func (x *lagPass) Sums() []*Lag                                    { return x.sums }
func (x LagMarks) Age(offset core.Offset, now int64) (int64, bool) { return x.age(offset, now) }
