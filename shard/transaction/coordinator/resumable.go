package coordinator

import (
	"crypto/sha256"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// As in Kafka, a producer that was idle until its ID was forgotten may initialize that ID again. Unlike
// in Kafka, a producer that had been fenced may not. The coordinator therefore remembers who held a
// forgotten ID last, and fences everybody else. Dropping such a record can only fence a producer.

const (
	resumableMax         = 1024
	resumableMemoryBytes = 64
)

// resumable is the last holder of a forgotten Kafka ID.
type resumable struct {
	name uint64 // see hashName
	// The holder has producer, or still has previous if it has yet to learn of a timeout.
	producer, previous core.Producer
	committed          core.Producer // of the last transaction, or zero if it was aborted
	reused             bool          // the ID was of class reusedByKafka
}

// resumables holds at most resumableMax records, oldest first. None is for an ID that exists.
type resumables []resumable

// hashName shortens an ID. Nobody can choose an ID with the hash of another, which would fence its holder.
func hashName(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return be.Uint64(sum[:])
}

// add adds a record, and then drops the oldest ones until at most keep are left. It drops IDs that were
// used only once first, so that Flink's leftovers cannot displace long-lived producers.
func (s *resumables) add(r resumable, keep int) {
	for *s = append(*s, r); len(*s) > keep; {
		at := max(0, slices.IndexFunc(*s, func(old resumable) bool { return !old.reused }))
		*s = slices.Delete(*s, at, at+1)
	}
}

// remove fences the last holder of an ID.
func (s *resumables) remove(name string) {
	if len(*s) > 0 {
		hash := hashName(name)
		*s = slices.DeleteFunc(*s, func(r resumable) bool { return r.name == hash })
	}
}

// find returns the record of a forgotten ID, or the zero value.
func (s resumables) find(name string) resumable {
	hash := hashName(name)
	if at := slices.IndexFunc(s, func(r resumable) bool { return r.name == hash }); at >= 0 {
		return s[at]
	}
	return resumable{}
}

// has reports whether p was the last holder of a forgotten ID.
func (s resumables) has(name string, p core.Producer) bool {
	r := s.find(name)
	return p.ID != 0 && (r.producer == p || r.previous == p)
}

// holderOf returns the record for an ID that is about to be forgotten, and reports whether it needs one.
func (c *Coordinator) holderOf(id *identity) (resumable, bool) {
	if id.forSDK() || id.producer.ID == 0 {
		return resumable{}, false
	}
	r := resumable{name: hashName(id.name), producer: id.producer, previous: id.previous, reused: id.class == reusedByKafka}
	if id.last.ending == committed {
		r.committed = id.last.of
	}
	return r, true
}

// resumablesKept returns how many records fit in a sixteenth of the memory for IDs.
func (c *Coordinator) resumablesKept() int {
	return min(resumableMax, c.idMemoryMax()/16/resumableMemoryBytes)
}
