package replica

import (
	"fmt"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// Message handles a message from another shard. It returns an error if the message is malformed.
func (r *Replicator) Message(m *link.Message) error {
	c := r.peer(m.From)
	c.node.lastHeard = r.now
	switch m.Kind {
	case messagePromiseRequest:
		return each(m.Body, parsePromiseRequest, func(a promiseRequest) { r.handlePromiseRequest(c, a) })
	case messageResponse:
		for body := m.Body; len(body) > 0; {
			var err error
			if body, err = parseResponse(&r.scratchResponse, body); err != nil {
				return err
			}
			r.handleResponse(c.Node, &r.scratchResponse)
		}
		return nil
	case messageTailRequest:
		return each(m.Body, parseLogRange, func(s logRange) { r.handleTailRequest(c, s) })
	case messageTail:
		s, frames, err := parseLogRange(m.Body)
		if err == nil {
			r.handleTail(c.Node, s, frames)
		}
		return err
	case messageCopyOffer:
		return each(m.Body, parseLogRange, func(s logRange) { r.handleCopyOffer(c, s) })
	case messagePieceRequest:
		return each(m.Body, parsePieceRequest, func(w pieceRequest) { r.handlePieceRequest(c, pieceWindow{w, 0}) })
	case messagePieceWindow:
		return each(m.Body, parsePieceWindow, func(w pieceWindow) { r.handlePieceRequest(c, w) })
	case messagePiece:
		w, piece, err := parsePieceRequest(m.Body)
		if err != nil {
			return err
		}
		return r.handlePiece(c, w, piece)
	case messageCorrupt:
		return each(m.Body, parseCorruptionReport, func(d corruptionReport) { r.handleCorruption(c, d) })
	case messageIntact:
		return each(m.Body, parseCorruptionReport, func(d corruptionReport) { r.handleIntact(c, d) })
	case messageLossRequest:
		return each(m.Body, parsePromiseRequest, func(q promiseRequest) { r.handleLossRequest(c, q) })
	case messageLosses:
		return each(m.Body, parseLossReport, func(report lossReport) { r.handleLosses(c.Node, report) })
	case messageLocalStart:
		return each(m.Body, parseLogStart, func(s logStart) { r.handleLocalStart(c.Node, s) })
	case messageDiskFull:
		return each(m.Body, parseLogRange, func(s logRange) { r.handleDiskFull(c, s) })
	case messageLogStart:
		return each(m.Body, parseLogStart, func(s logStart) { r.handleLogStart(c, s) })
	case messageRemoteEnd:
		return each(m.Body, parseLogStart, func(s logStart) { r.handleRemoteEnd(c, s) })
	case messageUnopened:
		return each(m.Body, parsePromiseRequest, func(a promiseRequest) { r.handleUnopened(c, a) })
	case messageReplace:
		return each(m.Body, parsePromiseRequest, func(a promiseRequest) { r.handleReplace(c.Node, a) })
	case messageShard:
		return each(m.Body, parseShardNotice, func(n shardNotice) { r.handleShardNotice(c.Node, n) })
	case messageConfirm:
		return each(m.Body, parseConfirm, func(q confirm) { r.handleConfirmRequest(c, q) })
	case messageConfirmed:
		return each(m.Body, parseConfirm, func(q confirm) { r.handleConfirmation(c.Node, q) })
	}
	return fmt.Errorf("%w: unknown kind %#x", errMessage, uint16(m.Kind))
}

// each calls handle for every item of a list.
func each[T any](body []byte, parse func([]byte) (T, []byte, error), handle func(T)) error {
	for len(body) > 0 {
		item, rest, err := parse(body)
		if err != nil {
			return err
		}
		handle(item)
		body = rest
	}
	return nil
}

// find returns a partition, or nil if this shard has no replica of it.
func (r *Replicator) find(id core.PartitionID) (Slot, *partition) {
	if s, known := r.slots[id]; known {
		return s, &r.partitions[s]
	}
	return 0, nil
}

// findFollower returns a partition and the index of a node among its followers. The index is -1 if
// the partition is unknown or the node is not its follower.
func (r *Replicator) findFollower(id core.PartitionID, node core.NodeID) (Slot, *partition, int) {
	if s, p := r.find(id); p != nil {
		return s, p, p.followerIndex(node)
	}
	return 0, nil, -1
}
