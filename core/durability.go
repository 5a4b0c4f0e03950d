package core

import "fmt"

// Durability is the guarantee of an acknowledgment, or the stage that a frame has reached. The
// values are ordered from weakest to strongest.
type Durability uint8

const (
	// DurabilityNone acknowledges data once it is in memory.
	DurabilityNone Durability = iota
	// DurabilityBatch acknowledges data once it is written. An fsync follows within flush.ms or
	// flush.bytes.
	DurabilityBatch
	// DurabilitySync acknowledges data after fdatasync.
	DurabilitySync
)

var durabilityNames = [...]string{"none", "batch", "sync"}

// String returns the value as it is written in the configuration.
func (d Durability) String() string {
	if int(d) < len(durabilityNames) {
		return durabilityNames[d]
	}
	return fmt.Sprintf("durability(%d)", uint8(d))
}
