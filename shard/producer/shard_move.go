package producer

import (
	"github.com/pulsemq/pulsemq/shard/dedup"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Pack implements port.Portable.
func (t *Table) Pack(bool) func(port.Part) {
	packed := *t
	packed.Runs, packed.Shard = nil, nil
	t.reset()
	return func(into port.Part) {
		t := into.(*Table)
		packed.Runs, packed.Shard = t.Runs, t.Shard
		*t = packed
	}
}

// Pack implements port.Portable. A new serving instance shares or forks the committed table, which copies nothing.
func (d *IDs) Pack(serving bool) func(port.Part) {
	table, end := d.table, d.partition.AttributesEnd
	if d.table = new(dedup.Table); serving {
		return nil
	}
	table.Detach(end)
	return func(into port.Part) {
		d := into.(*IDs)
		d.table, d.partition.AttributesEnd = table, end
	}
}
