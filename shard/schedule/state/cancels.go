package state

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// CancelBytesExtra is an upper bound on a cancellation's size in a snapshot, excluding its key or
// ID.
const CancelBytesExtra = 16

// The ways in which a cancellation matches messages.
const (
	byKey    = 0
	byID     = 1
	byAll    = 2 // every message; it needs core.LevelSafeguards
	byOffset = 3 // only the last message below the offset; it needs core.LevelOperations
)

// cancel matches the messages with a given key or ID that were produced below an offset.
type cancel struct {
	by    int64
	value string
	below core.Offset
}

// Cancels holds the cancellations whose messages may still be in the log.
type Cancels struct {
	Bytes   int
	list    []cancel                  // oldest first
	below   [3]map[string]core.Offset // the highest offset of a cancellation, by match type and value
	offsets map[core.Offset]bool      // the messages that are canceled by offset
}

// Len returns the number of cancellations.
func (c *Cancels) Len() int { return len(c.list) }

// Has reports whether a message is canceled.
func (c *Cancels) Has(offset core.Offset, key, id []byte) bool {
	return offset < c.below[byKey][string(key)] || offset < c.below[byID][string(id)] ||
		offset < c.below[byAll][""] || c.offsets[offset]
}

// Below returns how many cancellations, counting from the oldest, apply only to messages before
// offset.
func (c *Cancels) Below(offset core.Offset) int {
	if n := slices.IndexFunc(c.list, func(x cancel) bool { return x.below > offset }); n >= 0 {
		return n
	}
	return len(c.list)
}

func (c *Cancels) add(x cancel) {
	c.list = append(c.list, x)
	c.Bytes += CancelBytesExtra + len(x.value)
	if x.by == byOffset {
		if c.offsets == nil {
			c.offsets = make(map[core.Offset]bool)
		}
		c.offsets[x.below-1] = true
		return
	}
	if c.below[x.by] == nil {
		c.below[x.by] = make(map[string]core.Offset)
	}
	c.below[x.by][x.value] = max(c.below[x.by][x.value], x.below)
}

// forget drops the oldest cancellations. It rebuilds the maps, since Go maps never shrink.
func (c *Cancels) forget(count int64) {
	kept := c.list[min(count, int64(len(c.list))):]
	*c = Cancels{}
	for _, x := range kept {
		c.add(x)
	}
}
