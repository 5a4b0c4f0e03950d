package state

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Copy is a standby's progress in copying another cluster's schedule topic. It is zero in any other table.
type Copy struct {
	Source core.TopicID
	Next   proto.ScheduledSelection // the messages to import next
}

// Standby reports whether another cluster delivers the table's messages.
func (t *Table) Standby() bool { return t.Copy != Copy{} }

// Copy replaces the table's Copy.
func (o *Ops) Copy(c Copy) {
	o.add(opCopy, string(c.Source[:]), c.Next.FromOffset, c.Next.BelowOffset, c.Next.After.DueMs, c.Next.After.Offset)
}

func (t *Table) setCopy(x *op) error {
	if len(x.text) != len(core.TopicID{}) {
		return errOp
	}
	n := &x.numbers
	t.Copy = Copy{core.TopicID(x.text), proto.ScheduledSelection{FromOffset: n[0], BelowOffset: n[1],
		After: proto.ScheduledPosition{DueMs: n[2], Offset: n[3]}}}
	return nil
}
