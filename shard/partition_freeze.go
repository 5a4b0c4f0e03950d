package shard

import "github.com/pulsemq/pulsemq/shard/port"

// freezeMemoryMin is the size from which a worker encodes a state. A smaller one takes less than a
// time slice, and encoding it on the shard allocates nothing.
const freezeMemoryMin = 512 << 10

// frozenPart stands in for a part on a worker. It supports only AppendState.
type frozenPart struct {
	port.Part
	appendState func([]byte) []byte
}

func (p frozenPart) AppendState(b []byte) []byte { return p.appendState(b) }

// FreezeState implements segment.StateFreezer.
func (r *localReplica) FreezeState() func([]byte) []byte {
	s, memory := r.applied, 0
	for freezer := range each[port.Freezer](s) {
		memory += freezer.StateMemory()
	}
	if memory < freezeMemoryMin {
		return nil
	}
	frozen := &partitionState{machine: s.machine, kind: s.kind} // it reads only the machine's registry
	for _, p := range s.parts {
		p.Part = frozenPart{appendState: freeze(p.Part)}
		frozen.parts = append(frozen.parts, p)
	}
	return frozen.AppendState
}

func freeze(p port.Part) func([]byte) []byte {
	if freezer, ok := p.(port.Freezer); ok {
		return freezer.Freeze()
	}
	state := p.AppendState(nil)
	return func(b []byte) []byte { return append(b, state...) }
}
