package link

// Credit limits the bytes in flight from one node to another. The receiver grants credit for memory
// that it promises to provide, and both sides count how much is in use. If a shard sends through a
// session on another thread, it keeps its own Credit in addition to the session's.
//
// Invariant: returned <= taken.
type Credit struct {
	granted         uint64
	taken, returned uint64 // since the connection began
}

// smallShare defines a fraction of the credit (one eighth) that has two uses:
//
//   - Batches leave that fraction free for messages, so that replica messages still reach a node
//     with a slow disk.
//   - A frame larger than the whole credit may be sent while at most that fraction is in flight.
//     Small nodes then need not grant enough credit for the largest frame, and the constant trickle
//     of messages cannot block such a frame forever.
const smallShare = 8

// BatchCost returns the credit that a batch uses.
func BatchCost(entries, frameBytes int) int {
	return HeaderBytes + batchHeadBytes + entries*EntryBytes + frameBytes
}

// MessageCost returns the credit that a message uses.
func MessageCost(bodyBytes int) int { return HeaderBytes + messageHeadBytes + bodyBytes }

// NewCredit returns a Credit with the full amount granted in HELLO available.
func NewCredit(granted uint32) Credit { return Credit{granted: uint64(granted)} }

// InFlight returns the bytes in flight: taken and not yet returned.
func (c *Credit) InFlight() uint64 { return c.taken - c.returned }

// Take reserves the credit for a frame, and reports whether there was enough.
func (c *Credit) Take(frameBytes int) bool { return c.take(frameBytes, 0) }

// TakeBatch is like Take, but leaves a reserve for messages.
func (c *Credit) TakeBatch(frameBytes int) bool {
	return c.take(frameBytes, c.granted/smallShare)
}

func (c *Credit) take(frameBytes int, reserve uint64) bool {
	inFlight := c.InFlight()
	if inFlight > c.granted/smallShare && inFlight+uint64(frameBytes)+reserve > c.granted {
		return false
	}
	c.taken += uint64(frameBytes)
	return true
}

// Return records the total credit returned since the connection opened, as given in an ACK. It
// returns false if the total is impossible.
func (c *Credit) Return(total uint64) bool {
	if total < c.returned || total > c.taken {
		return false
	}
	c.returned = total
	return true
}
