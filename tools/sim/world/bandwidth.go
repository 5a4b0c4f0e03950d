package world

// linkPieceBytes is how much a connection sends before the others on its link get a turn.
const linkPieceBytes = 32 << 10

// Link is a node's full-duplex connection to the network. Its zero value is infinitely fast. Responses
// to clients don't count.
type Link struct {
	Bandwidth          int64 // bytes per second in each direction
	sentAt, receivedAt int64 // when the bytes queued so far will have passed
}

// occupy queues some bytes in one direction, and returns the time until they have passed.
func (l *Link) occupy(idleAt *int64, bytes int, now int64) int64 {
	if l.Bandwidth == 0 {
		return 0
	}
	*idleAt = max(*idleAt, now) + int64(bytes)*1e9/l.Bandwidth
	return *idleAt - now
}

// transmit returns how long some bytes take to pass this node's link and the receiver's.
func (n *Node) transmit(to *Node, bytes int) int64 {
	return max(n.Link.occupy(&n.Link.sentAt, bytes, n.Monotonic()), to.receive(bytes))
}

func (n *Node) receive(bytes int) int64 {
	return n.Link.occupy(&n.Link.receivedAt, bytes, n.Monotonic())
}
