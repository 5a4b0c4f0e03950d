package progress

import "github.com/pulsemq/pulsemq/shard/port"

// Pack implements port.Portable. The serving instance leaves its windows behind, because they refer to its workers.
// The queue groups clone the committed ones.
func (cs *Log) Pack(serving bool) func(port.Part) {
	table := cs.Table.Detach(!serving)
	return func(into port.Part) { into.(*Log).Table.Attach(table) }
}
