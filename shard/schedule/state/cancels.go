package state

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// CancelBytesExtra is more than a cancel takes in a snapshot beside its key or id.
const CancelBytesExtra = 16

// What a cancel compares.
const (
	byKey = 0
	byID  = 1
	byAll = 2 // every message; it needs core.LevelSafeguards
)

// cancel stands for the messages with a key or id that were produced below an offset.
type cancel struct {
	by    int64
	value string
	below core.Offset
}

// Cancels are those whose messages may still lie in the log.
type Cancels struct {
	Bytes int
	list  []cancel                  // oldest first
	below [3]map[string]core.Offset // by what is compared; of the newest cancel
}

// Len counts them.
func (c *Cancels) Len() int { return len(c.list) }

// Has says whether a message is cancelled.
func (c *Cancels) Has(offset core.Offset, key, id []byte) bool {
	return offset < c.below[byKey][string(key)] || offset < c.below[byID][string(id)] ||
		offset < c.below[byAll][""]
}

// Below counts the oldest cancels that concern no message from an offset on.
func (c *Cancels) Below(offset core.Offset) int {
	if n := slices.IndexFunc(c.list, func(x cancel) bool { return x.below > offset }); n >= 0 {
		return n
	}
	return len(c.list)
}

func (c *Cancels) add(x cancel) {
	if c.below[x.by] == nil {
		c.below[x.by] = make(map[string]core.Offset)
	}
	c.below[x.by][x.value] = x.below
	c.list = append(c.list, x)
	c.Bytes += CancelBytesExtra + len(x.value)
}

// forget drops the oldest. The maps are made anew, since they never shrink.
func (c *Cancels) forget(count int64) {
	kept := c.list[min(count, int64(len(c.list))):]
	*c = Cancels{}
	for _, x := range kept {
		c.add(x)
	}
}
