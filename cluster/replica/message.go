package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
)

// These are the messages that shards exchange about partitions, apart from batches of log entries.
// messageTail and messagePiece each cover one partition. Every other message is a list, with items
// for any number of partitions. Integers are big-endian.
const (
	// messagePromiseRequest asks for a promise: partition u64, epoch u32.
	messagePromiseRequest link.MessageKind = 0x10 + iota
	// messageResponse carries the promise and log end: partition u64, epoch u32, last term u32, last
	// index u64, flags u8, count u8, and count term starts, newest first: term u32, index u64.
	messageResponse
	// messageTailRequest requests the entries after a position: partition u64, epoch u32, term u32,
	// index u64.
	messageTailRequest
	// messageTail is the response: the fields of messageTailRequest, then the frames.
	messageTail
	// messageConfirm asks a replica whether it has promised a later epoch than the sender's:
	// partition u64, epoch u32, round u32.
	messageConfirm
	// messageConfirmed responds that the replica has promised no later epoch. It has the same
	// fields.
	messageConfirmed
	// messageCopyOffer tells a follower whose log ends at a position to copy the leader's log. It
	// has the fields of messageTailRequest.
	messageCopyOffer
	// messagePieceRequest requests the piece of a copy that starts at an index: partition u64,
	// epoch u32, index u64, acknowledged index u64.
	messagePieceRequest
	// messagePiece is the response: the fields of messagePieceRequest, then a transfer.Piece.
	messagePiece
	// messageCorrupt reports that a follower's log is corrupt: partition u64, offset u64. See also
	// offsetLostState.
	messageCorrupt
	// messageIntact responds that the leader's log has no known corruption at that offset. It has
	// the same fields.
	messageIntact
	// messageDiskFull says that a shard's disk is full: partition u64, epoch u32, term u32 (0), and
	// the index u64 of the entry that does not fit. With partition 0, the message is a general
	// notice, and has the shard's DeliveryRoom instead of an index.
	messageDiskFull
	// messageLogStart is the leader's response: partition u64, epoch u32, commit index u64, log
	// start u64.
	messageLogStart
	// messageRemoteEnd follows messageLogStart if the leader offloads. It has the same fields, with the
	// remote end as the offset.
	messageRemoteEnd
	// messageUnopened says that a replica could not be opened. It has the fields of the
	// messagePromiseRequest that it responds to.
	messageUnopened
	// messageReplace responds that the leader has all committed entries, so the replica may start over.
	// It has the same fields.
	messageReplace
	// messagePieceWindow is a messagePieceRequest that also lets the leader send the following pieces. It
	// has the same fields, then the number of those pieces as a u8.
	messagePieceWindow
	// messageShard tells a leader which of the sender's node's shards has a replica: partition u64, shard u16.
	messageShard
	// messageLossRequest asks a follower which offsets it has lost. It has the fields of
	// messagePromiseRequest.
	messageLossRequest
	// messageLosses is the response: the same fields, count u32, and count ranges: first offset u64, next
	// offset u64.
	messageLosses
	// messageLocalStart also responds to messageLossRequest. It has the fields of
	// messageLogStart, with the first offset on the follower's disk, and 0 as the commit index.
	messageLocalStart
)

const (
	promiseRequestBytes   = 12
	responseBytes         = 26
	startBytes            = 12
	logRangeBytes         = 24
	confirmBytes          = 16
	pieceRequestBytes     = 28
	corruptionReportBytes = 16
	logStartBytes         = 28

	// startsMax limits how many terms a response lists, each with its first index. If two logs
	// diverge before the oldest listed term, they are compared entry by entry from the beginning.
	startsMax = 32

	// messageBytes is the size at which a list continues in a new message.
	messageBytes = 64 << 10
)

// errMessage reports a malformed message.
var errMessage = errors.New("malformed replication message")

// promiseRequest is an item of messagePromiseRequest.
type promiseRequest struct {
	partition core.PartitionID
	epoch     core.Term
}

func appendPromiseRequest(b []byte, a promiseRequest) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(a.partition))
	return binary.BigEndian.AppendUint32(b, uint32(a.epoch))
}

func parsePromiseRequest(b []byte) (promiseRequest, []byte, error) {
	if len(b) < promiseRequestBytes {
		return promiseRequest{}, nil, fmt.Errorf("%w: a request is truncated (%d bytes)", errMessage, len(b))
	}
	return promiseRequest{core.PartitionID(binary.BigEndian.Uint64(b)),
		core.Term(binary.BigEndian.Uint32(b[8:]))}, b[promiseRequestBytes:], nil
}

// shardNotice is an item of messageShard.
type shardNotice struct {
	partition core.PartitionID
	shard     core.ShardID
}

const shardNoticeBytes = 10

func appendShardNotice(b []byte, n shardNotice) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(n.partition))
	return binary.BigEndian.AppendUint16(b, uint16(n.shard))
}

func parseShardNotice(b []byte) (shardNotice, []byte, error) {
	if len(b) < shardNoticeBytes {
		return shardNotice{}, nil, fmt.Errorf("%w: a shard notice is truncated (%d bytes)", errMessage, len(b))
	}
	return shardNotice{core.PartitionID(binary.BigEndian.Uint64(b)),
		core.ShardID(binary.BigEndian.Uint16(b[8:]))}, b[shardNoticeBytes:], nil
}

const (
	// responseSuspect: the log may lack entries that the replica has acknowledged.
	responseSuspect uint8 = 1 << iota
	// responseFenced: the epoch is not promised to the requester.
	responseFenced
	// responseRetry: the leader must retry later, for example because the responding node does not
	// have the replica or has no room for the entry.
	responseRetry
	// responsePromised: the epoch is durably promised to the requester.
	responsePromised
	// responseRestarted: the replica has not caught up since startup.
	responseRestarted

	responseFlags = responseSuspect | responseFenced | responseRetry | responsePromised | responseRestarted
)

// response is an item of messageResponse.
type response struct {
	partition core.PartitionID
	epoch     core.Term // the last epoch promised to any leader
	last      Position
	flags     uint8
	count     uint8
	starts    [startsMax]Position
}

// describeLog fills in where a log ends and where its newest terms begin.
func (a *response) describeLog(log Log) {
	a.last = log.Last()
	starts := log.TermStarts()
	for a.count = 0; int(a.count) < min(len(starts), startsMax); a.count++ {
		s := &starts[len(starts)-1-int(a.count)]
		a.starts[a.count] = Position{s.Term, s.Index}
	}
}

func appendResponse(b []byte, a *response) []byte {
	b = appendPromiseRequest(b, promiseRequest{a.partition, a.epoch})
	b = appendPosition(b, a.last)
	b = append(b, a.flags, a.count)
	for _, s := range a.starts[:a.count] {
		b = appendPosition(b, s)
	}
	return b
}

// parseResponse parses one item into a. Its term starts must decrease in both term and index.
func parseResponse(a *response, b []byte) ([]byte, error) {
	if len(b) < responseBytes || b[25] > startsMax || len(b) < responseBytes+int(b[25])*startBytes {
		return nil, fmt.Errorf("%w: a response has an invalid length (%d bytes)", errMessage, len(b))
	}
	a.partition = core.PartitionID(binary.BigEndian.Uint64(b))
	a.epoch = core.Term(binary.BigEndian.Uint32(b[8:]))
	a.last, a.flags, a.count = parsePosition(b[12:]), b[24], b[25]
	if a.flags&^responseFlags != 0 {
		return nil, fmt.Errorf("%w: a response has unknown flags (%#x)", errMessage, a.flags)
	}
	b = b[responseBytes:]
	newer := Position{a.last.Term + 1, a.last.Index + 1}
	for i := range a.count {
		s := parsePosition(b)
		if s.Term >= newer.Term || s.Index >= newer.Index || s.Term == 0 || s.Index == 0 {
			return nil, fmt.Errorf("%w: a response lists terms out of order: term %d at index %d must precede term %d at index %d",
				errMessage, s.Term, s.Index, newer.Term, newer.Index)
		}
		a.starts[i], newer, b = s, s, b[startBytes:]
	}
	return b, nil
}

// logRange identifies the entries after a position. It is an item of messageTailRequest and the
// header of messageTail.
type logRange struct {
	partition core.PartitionID
	epoch     core.Term
	prev      Position
}

func appendLogRange(b []byte, s logRange) []byte {
	b = appendPromiseRequest(b, promiseRequest{s.partition, s.epoch})
	return appendPosition(b, s.prev)
}

func parseLogRange(b []byte) (logRange, []byte, error) {
	if len(b) < logRangeBytes {
		return logRange{}, nil, fmt.Errorf("%w: a log range is truncated (%d bytes)", errMessage, len(b))
	}
	s := logRange{core.PartitionID(binary.BigEndian.Uint64(b)),
		core.Term(binary.BigEndian.Uint32(b[8:])), parsePosition(b[12:])}
	return s, b[logRangeBytes:], nil
}

// confirm is an item of messageConfirm and messageConfirmed.
type confirm struct {
	partition core.PartitionID
	epoch     core.Term
	round     uint32
}

func appendConfirm(b []byte, c confirm) []byte {
	b = appendPromiseRequest(b, promiseRequest{c.partition, c.epoch})
	return binary.BigEndian.AppendUint32(b, c.round)
}

func parseConfirm(b []byte) (confirm, []byte, error) {
	if len(b) < confirmBytes {
		return confirm{}, nil, fmt.Errorf("%w: a confirmation is truncated (%d bytes)", errMessage, len(b))
	}
	c := confirm{core.PartitionID(binary.BigEndian.Uint64(b)),
		core.Term(binary.BigEndian.Uint32(b[8:])), binary.BigEndian.Uint32(b[12:])}
	return c, b[confirmBytes:], nil
}

// pieceRequest is an item of messagePieceRequest and the beginning of messagePiece.
type pieceRequest struct {
	partition   core.PartitionID
	epoch       core.Term
	from, acked core.Index
}

func appendPieceRequest(b []byte, w pieceRequest) []byte {
	b = binary.BigEndian.AppendUint64(appendPromiseRequest(b, promiseRequest{w.partition, w.epoch}),
		uint64(w.from))
	return binary.BigEndian.AppendUint64(b, uint64(w.acked))
}

func parsePieceRequest(b []byte) (pieceRequest, []byte, error) {
	if len(b) < pieceRequestBytes {
		return pieceRequest{}, nil, fmt.Errorf("%w: a request for part of a replica copy is truncated (%d bytes)", errMessage, len(b))
	}
	return pieceRequest{core.PartitionID(binary.BigEndian.Uint64(b)),
		core.Term(binary.BigEndian.Uint32(b[8:])), core.Index(binary.BigEndian.Uint64(b[12:])),
		core.Index(binary.BigEndian.Uint64(b[20:]))}, b[pieceRequestBytes:], nil
}

// pieceWindow is an item of messagePieceWindow.
type pieceWindow struct {
	pieceRequest
	ahead uint8
}

func appendPieceWindow(b []byte, w pieceWindow) []byte {
	return append(appendPieceRequest(b, w.pieceRequest), w.ahead)
}

func parsePieceWindow(b []byte) (pieceWindow, []byte, error) {
	w, rest, err := parsePieceRequest(b)
	if err != nil || len(rest) == 0 {
		return pieceWindow{}, nil, fmt.Errorf("%w: a request for parts of a replica copy is truncated (%d bytes)", errMessage, len(b))
	}
	return pieceWindow{w, rest[0]}, rest[1:], nil
}

// corruptionReport is an item of messageCorrupt and messageIntact.
type corruptionReport struct {
	partition core.PartitionID
	offset    core.Offset
}

func appendCorruptionReport(b []byte, d corruptionReport) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(d.partition))
	return binary.BigEndian.AppendUint64(b, uint64(d.offset))
}

func parseCorruptionReport(b []byte) (corruptionReport, []byte, error) {
	if len(b) < corruptionReportBytes {
		return corruptionReport{}, nil, fmt.Errorf("%w: a corruption report is truncated (%d bytes)", errMessage, len(b))
	}
	return corruptionReport{core.PartitionID(binary.BigEndian.Uint64(b)),
		core.Offset(binary.BigEndian.Uint64(b[8:]))}, b[corruptionReportBytes:], nil
}

// lossReport is an item of messageLosses.
type lossReport struct {
	promiseRequest
	lost segment.OffsetSet
}

const (
	lossRangeBytes = 16
	// lossRangesMax keeps a report smaller than a piece. The last range stands for all further ones.
	lossRangesMax = pieceBytes / 2 / lossRangeBytes
)

func appendLossReport(b []byte, report lossReport) []byte {
	lost := report.lost
	if len(lost) > lossRangesMax {
		rest := segment.OffsetsIn(lost[lossRangesMax-1].First, lost[len(lost)-1].Next)
		lost = slices.Concat(lost[:lossRangesMax-1], rest)
	}
	b = binary.BigEndian.AppendUint32(appendPromiseRequest(b, report.promiseRequest), uint32(len(lost)))
	for _, r := range lost {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(r.First)), uint64(r.Next))
	}
	return b
}

func parseLossReport(b []byte) (lossReport, []byte, error) {
	request, rest, err := parsePromiseRequest(b)
	if err != nil || len(rest) < 4 || int64(len(rest)-4) < int64(binary.BigEndian.Uint32(rest))*lossRangeBytes {
		return lossReport{}, nil, fmt.Errorf("%w: a list of lost offsets is truncated (%d bytes)", errMessage, len(b))
	}
	lost := make([]format.OffsetRange, binary.BigEndian.Uint32(rest))
	rest = rest[4:]
	for i := range lost {
		lost[i] = format.OffsetRange{First: core.Offset(binary.BigEndian.Uint64(rest)),
			Next: core.Offset(binary.BigEndian.Uint64(rest[8:]))}
		rest = rest[lossRangeBytes:]
	}
	return lossReport{request, segment.NewOffsetSet(lost...)}, rest, nil
}

// logStart is an item of messageLogStart and messageRemoteEnd.
type logStart struct {
	promiseRequest
	commit core.Index
	offset core.Offset
}

func appendLogStart(b []byte, s logStart) []byte {
	b = binary.BigEndian.AppendUint64(appendPromiseRequest(b, s.promiseRequest), uint64(s.commit))
	return binary.BigEndian.AppendUint64(b, uint64(s.offset))
}

func parseLogStart(b []byte) (logStart, []byte, error) {
	if len(b) < logStartBytes {
		return logStart{}, nil, fmt.Errorf("%w: a log-start-offset message is truncated (%d bytes)", errMessage, len(b))
	}
	a, _, _ := parsePromiseRequest(b)
	return logStart{a, core.Index(binary.BigEndian.Uint64(b[12:])),
		core.Offset(binary.BigEndian.Uint64(b[20:]))}, b[logStartBytes:], nil
}

func appendPosition(b []byte, p Position) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(p.Term))
	return binary.BigEndian.AppendUint64(b, uint64(p.Index))
}

func parsePosition(b []byte) Position {
	return Position{core.Term(binary.BigEndian.Uint32(b)),
		core.Index(binary.BigEndian.Uint64(b[4:]))}
}

// parseEntry parses the log entry at the start of b, and stores its header in h. The entry must
// belong to the given partition, and must directly follow the position in the before argument. Its
// term must not be later than epoch.
func parseEntry(h *format.FrameHeader, b []byte, partition core.PartitionID, before Position,
	epoch core.Term) (payload, rest []byte, err error) {
	if *h, payload, err = format.ParseFrame(b); err != nil {
		return nil, nil, err
	}
	if h.Partition != partition || h.Index != before.Index+1 || h.Term < before.Term ||
		h.Term > epoch {
		return nil, nil, fmt.Errorf("%w: a log entry (partition %d, index %d, term %d) cannot follow the previous entry (partition %d, index %d, term %d) in epoch %d",
			errMessage, h.Partition, h.Index, h.Term, partition, before.Index, before.Term, epoch)
	}
	return payload, b[format.FrameHeaderBytes+len(payload):], nil
}
