package replica

const (
	// A piece is on the heap pieceCopies times while it is being read or written.
	pieceCopies = 2
	// smallPieceBytes replaces pieceBytes while the leader is short of memory.
	smallPieceBytes = pieceBytes / 8
)

// countCopyMemory updates the budget for the pieces that this shard is sending and receiving, and returns how
// many more would fit. A copy never waits for memory, because a commit may need it. It only slows down.
func (r *Replicator) countCopyMemory() (room int) {
	budget, bytes := r.ports.CopyMemory, pieceCopies*r.pieceReadBytes
	if budget == nil {
		return copiesMax
	}
	for _, f := range r.copies {
		bytes += (pieceCopies + len(f.received)) * pieceBytes
	}
	for _, n := range r.nodes {
		for _, c := range n.peers {
			if len(c.outbox.body) > messageBytes { // pieces that wait for the link's credit
				bytes += len(c.outbox.body)
			}
		}
	}
	budget.Set(bytes)
	return max(0, budget.Limit()-bytes) / (pieceCopies * pieceBytes)
}
