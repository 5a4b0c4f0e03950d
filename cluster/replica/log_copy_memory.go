package replica

// A piece is on the heap twice while it is being read or written.
const activePieceBytes = 2 * pieceBytes

// countCopyMemory updates the budget for the pieces that this shard is sending and receiving, and returns how
// many more would fit. Without room, the shard still receives one copy, and reads one piece for each peer.
func (r *Replicator) countCopyMemory() (room int) {
	budget, bytes := r.ports.CopyMemory, 0
	if budget == nil {
		return copiesMax
	}
	for _, f := range r.copies {
		bytes += activePieceBytes + len(f.received)*pieceBytes
	}
	for _, n := range r.nodes {
		for _, c := range n.peers {
			bytes += c.pieceReads*activePieceBytes + c.queuedPieceBytes()
		}
	}
	budget.Set(bytes)
	return max(0, budget.Limit()-bytes) / activePieceBytes
}

// queuedPieceBytes estimates the pieces that wait for the link's credit. Other messages are small.
func (c *peer) queuedPieceBytes() int {
	if len(c.outbox.body) <= messageBytes {
		return 0
	}
	return len(c.outbox.body)
}
