package link

// Credit counts the bytes that one node may have under way to another. Both count: the one that
// sends, and the one that has promised the memory. A shard that sends through another thread
// keeps one of its own beside the session's.
//
// Invariant: returned <= taken.
type Credit struct {
	granted         uint64
	taken, returned uint64 // since the connection began
}

// smallShare: batches leave an eighth of the credit to messages, so that what
// replicas have to tell gets through to a node whose disk is slow. And up to an eighth under way is
// as good as nothing for a frame that is larger than the credit: small nodes need not grant as much
// as the largest one measures, and messages, of which there are always some, must not keep it
// waiting.
const smallShare = 8

// BatchCost is the credit that a batch takes.
func BatchCost(entries, frameBytes int) int {
	return HeaderBytes + batchHeadBytes + entries*EntryBytes + frameBytes
}

// MessageCost is the credit that a message takes.
func MessageCost(bodyBytes int) int { return HeaderBytes + messageHeadBytes + bodyBytes }

// NewCredit begins with all of what HELLO grants.
func NewCredit(granted uint32) Credit { return Credit{granted: uint64(granted)} }

// UnderWay is how much is taken and not returned.
func (c *Credit) UnderWay() uint64 { return c.taken - c.returned }

// Take takes the credit for a frame, if there is enough.
func (c *Credit) Take(frameBytes int) bool { return c.take(frameBytes, 0) }

// TakeBatch is Take for a batch.
func (c *Credit) TakeBatch(frameBytes int) bool {
	return c.take(frameBytes, c.granted/smallShare)
}

func (c *Credit) take(frameBytes int, reserve uint64) bool {
	under := c.UnderWay()
	if under > c.granted/smallShare && under+uint64(frameBytes)+reserve > c.granted {
		return false
	}
	c.taken += uint64(frameBytes)
	return true
}

// Return notes how much was given back in all since the connection began, as an ACK says it.
// It is false when that cannot be.
func (c *Credit) Return(total uint64) bool {
	if total < c.returned || total > c.taken {
		return false
	}
	c.returned = total
	return true
}
