package window

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/pulsemq/pulsemq/core"
)

// OpKind identifies the type of an op. Numbers are never reused.
type OpKind uint8

const (
	// Begin creates the window.
	Begin OpKind = 1
	// Lease counts a delivery before the worker sees it.
	Lease OpKind = 2
	// Settle ends records.
	Settle OpKind = 3
	// Retry makes records available again, now or later.
	Retry OpKind = 4
	// MarkDeadLettering queues records for the dead-letter topic.
	MarkDeadLettering OpKind = 5
	// MarkDead keeps permanently failed records in place when they can't be dead-lettered.
	MarkDead OpKind = 6
	// AddLevel creates the window of the next priority level. It needs core.LevelQueues.
	AddLevel OpKind = 7
	// Compact makes room in the window. Compact, OpenBreaker and CloseBreaker apply to no records,
	// and need core.LevelWindows.
	Compact OpKind = 8
	// OpenBreaker notes that the group's circuit breaker has opened.
	OpenBreaker OpKind = 9
	// CloseBreaker notes that the circuit breaker has closed.
	CloseBreaker OpKind = 10
	// Fail is a Retry after a nack, and replaces the records' last error. It needs core.LevelSafeguards.
	Fail OpKind = 11
	// Reserve acknowledges records in a transaction. It needs core.LevelTransactions.
	Reserve OpKind = 12
	// MakeSparse applies to all of a group's windows, present and future. Its Next is the value for
	// Window.Partitions. It needs core.LevelJobs.
	MakeSparse OpKind = 13
	// Requeue makes dead records available again, with all their attempts. It needs core.LevelJobs.
	Requeue OpKind = 14
	// HandOff stores the lease of one record (hand_off.go). It needs core.LevelJobs.
	HandOff OpKind = 15
	// NoteKeys adds the keys of records to the window's KeyFilter. It needs core.LevelJobs.
	NoteKeys OpKind = 16
	// Keep adds records to the window without changing them, so that they stay jobs whatever the group's
	// filter is later. It needs core.LevelJobs.
	Keep OpKind = 17
	// Archive settles dead records that have been copied to the archive. It needs core.LevelOperations.
	Archive OpKind = 18
	// SetSpans changes Window.Spans (see ReplaceSpans). It needs core.LevelOperations.
	SetSpans OpKind = 19
	// SetFilters replaces Window.Filters. It needs core.LevelOperations.
	SetFilters OpKind = 20
	// Import notes that the records' states come from another cluster, so Failures doesn't know which of them
	// have failed. It needs core.LevelOperations.
	Import OpKind = 24
	// AllowFailures lets the later ops of its entry grow Failures to Next ranges. Every replica thus applies
	// the same limit, whichever topic settings it has seen. It needs core.LevelOperations.
	AllowFailures OpKind = 25
	// failShared is how a Fail op with SharesText is encoded.
	failShared OpKind = 26
	// PlanRequeue is a SetSpans that takes effect only if a certain batch follows it in the log (see
	// Op.OnceStored). It needs core.LevelIntegrity.
	PlanRequeue OpKind = 27
)

// An op's first byte has the lowest kindBits bits of the kind, then the level, and then the kind's fifth bit.
const (
	kindBits  = 4
	levelBits = 3
)

// Reason is the cause of a record's permanent failure.
type Reason uint8

const (
	// NoReason means that the record has not failed permanently.
	NoReason Reason = iota
	// Nacked means that the record was nacked on its final attempt.
	Nacked
	// TimedOut means that the lease of the final attempt expired.
	TimedOut
	// Abandoned means that the worker disconnected during the final attempt.
	Abandoned
	// Rejected means that a worker asked for the record never to be redelivered.
	Rejected
	// Exhausted means that the record had no attempts left when it was claimed, for example because
	// the limit was lowered.
	Exhausted
	// Corrupt means that the record can't be read because the log is corrupt.
	Corrupt
	// TooLarge means that the record, with the headers that say where it came from, exceeds the
	// dead-letter topic's size limit.
	TooLarge
	// TTLExpired means that the record expired before it was finished. It needs core.LevelQueues.
	TTLExpired

	reasons
)

var reasonTexts = [reasons]string{"", "nacked", "timed-out", "abandoned", "rejected",
	"attempts-used-up", "damaged", "too-large", "expired"}

// String returns the reason as it appears in a dead-lettered message.
func (r Reason) String() string { return reasonTexts[r] }

// Op is a state change for the records in [Base, Next).
type Op struct {
	Kind       OpKind
	Level      uint8  // priority level, which selects the group's window
	Reason     Reason // for MarkDeadLettering and MarkDead
	SharesText bool   // for Fail: the window stores equal last errors once; needs core.LevelProgress
	Attempts   uint16 // for Lease, Retry, Fail, Reserve and HandOff: the new attempt count; for NoteKeys: log2 of the filter's words
	Base, Next int64
	Time       int64  // for Retry and Fail: end of the delay in milliseconds, or 0; for HandOff: end of the lease; for PlanRequeue: the batch's sequence
	Text       string // for MarkDeadLettering, MarkDead and Fail: the worker's error text; for HandOff: the member ID; for NoteKeys: fingerprints; for SetSpans, PlanRequeue and SetFilters: their fields
	Identity   uint64 // for Begin and AddLevel; for HandOff: the fencing token; for PlanRequeue: the batch's producer
}

const (
	// AttemptsMax is the highest attempt count that can be stored.
	AttemptsMax = math.MaxUint16
	// timeMax is the latest time that can be stored, in the year 6429. It bounds the size of a
	// record in a snapshot.
	timeMax = 1 << 47
)

// Fails reports whether the op fails records permanently.
func (op *Op) Fails() bool { return op.Kind == MarkDeadLettering || op.Kind == MarkDead }

// follows reports whether op can be merged into o: both make the same change, and op's range starts
// where o's ends.
func (op *Op) follows(o *Op) bool {
	return o.Next == op.Base && o.Kind == op.Kind && o.Attempts == op.Attempts &&
		o.Time == op.Time && o.Level == op.Level && o.Identity == op.Identity && o.SharesText == op.SharesText &&
		o.Reason == op.Reason && o.Text == op.Text && op.Kind != Begin && op.Kind != HandOff
}

// Add appends an op to a frame's ops, merging it into the last one if possible.
func Add(ops []Op, op Op) []Op {
	if n := len(ops); n > 0 && op.follows(&ops[n-1]) {
		ops[n-1].Next = op.Next
		return ops
	}
	return append(ops, op)
}

// Header holds the fields shared by all ops in a body.
type Header struct {
	// Owner is the owner epoch of the window that the ops are for. They have no effect on a window
	// with a different owner epoch.
	Owner int64
	Time  int64 // wall clock, milliseconds
}

// Append appends the header that precedes the ops in a body.
func (h Header) Append(b []byte) []byte {
	b = binary.AppendVarint(b, h.Owner)
	return binary.AppendVarint(b, h.Time)
}

// Append appends the op to a body. previous is the previous op's Next, or 0 for the first op.
func (op *Op) Append(b []byte, previous int64) []byte {
	kind := op.Kind
	if kind == Fail && op.SharesText {
		kind = failShared
	}
	b = append(b, byte(kind)>>kindBits<<7|op.Level<<kindBits|byte(kind)&(1<<kindBits-1))
	b = binary.AppendVarint(b, op.Base-previous)
	b = binary.AppendUvarint(b, uint64(op.Next-op.Base))
	switch op.Kind {
	case Begin, AddLevel:
		b = binary.BigEndian.AppendUint64(b, op.Identity)
	case Lease, Reserve:
		b = binary.AppendUvarint(b, uint64(op.Attempts))
	case Retry, Fail:
		b = binary.AppendUvarint(b, uint64(op.Attempts))
		if b = binary.AppendVarint(b, op.Time); op.Kind == Fail {
			b = appendReason(b, Nacked, op.Text)
		}
	case MarkDeadLettering, MarkDead:
		b = appendReason(b, op.Reason, op.Text)
	case HandOff:
		b = binary.AppendVarint(binary.AppendUvarint(b, uint64(op.Attempts)), op.Time)
		b = appendReason(binary.BigEndian.AppendUint64(b, op.Identity), NoReason, op.Text)
	case PlanRequeue:
		b = binary.AppendUvarint(binary.BigEndian.AppendUint64(b, op.Identity), uint64(op.Time))
		fallthrough
	case SetSpans, SetFilters:
		b = append(binary.AppendUvarint(b, uint64(len(op.Text))), op.Text...)
	case NoteKeys:
		b = append(binary.AppendUvarint(append(b, byte(op.Attempts)), uint64(len(op.Text))), op.Text...)
	}
	return b
}

func appendReason(b []byte, reason Reason, text string) []byte {
	b = append(b, byte(reason))
	b = binary.AppendUvarint(b, uint64(len(text)))
	return append(b, text...)
}

var errTruncated = errors.New("truncated")

// reader decodes a body or a snapshot, and keeps the first error.
type reader struct {
	b    []byte
	err  error
	text string // the last reason, which the next op often repeats
}

func (r *reader) fail(err error) {
	if r.err == nil {
		r.err, r.b = err, nil
	}
}

func (r *reader) u8() byte {
	if len(r.b) == 0 {
		r.fail(errTruncated)
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

func (r *reader) u64() uint64 {
	if len(r.b) < 8 {
		r.fail(errTruncated)
		return 0
	}
	v := binary.BigEndian.Uint64(r.b)
	r.b = r.b[8:]
	return v
}

func (r *reader) varint() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.fail(errTruncated)
		return 0
	}
	r.b = r.b[n:]
	return v
}

// uvarint reads a number and fails if it exceeds limit.
func (r *reader) uvarint(limit uint64) uint64 {
	v, n := binary.Uvarint(r.b)
	switch {
	case n <= 0:
		r.fail(errTruncated)
		return 0
	case v > limit:
		r.fail(fmt.Errorf("the value %d exceeds the limit of %d", v, limit))
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) time() int64 {
	v := r.varint()
	if v < 0 || v > timeMax {
		r.fail(fmt.Errorf("a time of %d milliseconds is out of range", v))
		return 0
	}
	return v
}

func (r *reader) reason() (Reason, string) {
	reason := Reason(r.u8())
	if reason >= reasons {
		r.fail(fmt.Errorf("unknown kind of failure reason: %d", reason))
		return 0, ""
	}
	return reason, r.string(core.SettleReasonBytesMax)
}

func (r *reader) string(bytesMax uint64) string {
	n := int(r.uvarint(bytesMax))
	if n > len(r.b) {
		r.fail(errTruncated)
		return ""
	}
	if r.text != string(r.b[:n]) {
		r.text = string(r.b[:n])
	}
	r.b = r.b[n:]
	return r.text
}

// Parse decodes a body and appends its ops to ops.
func Parse(body []byte, ops []Op) (Header, []Op, error) {
	r := reader{b: body}
	h := Header{Owner: r.varint(), Time: r.varint()}
	previous := int64(0)
	for len(r.b) > 0 {
		first := r.u8()
		op := Op{Kind: OpKind(first>>7<<kindBits | first&(1<<kindBits-1)), Level: first >> kindBits & (1<<levelBits - 1)}
		if op.Kind == failShared {
			op.Kind, op.SharesText = Fail, true
		}
		if op.Level >= core.QueuePrioritiesMax {
			r.fail(fmt.Errorf("found an operation for priority level %d, which this build does not read", op.Level))
		}
		delta := r.varint()
		op.Base = previous + delta
		op.Next = op.Base + int64(r.uvarint(math.MaxInt64))
		switch op.Kind {
		case Begin, AddLevel:
			op.Identity = r.u64()
		case Lease, Reserve:
			op.Attempts = uint16(r.uvarint(AttemptsMax))
		case Settle, Compact, OpenBreaker, CloseBreaker, MakeSparse, Requeue, Keep, Archive, Import, AllowFailures:
		case SetFilters:
			op.Text = r.string(core.GatherFrameBytesMax)
			if _, err := ParseFilters(op.Text); err != nil {
				r.fail(err)
			}
		case PlanRequeue:
			op.Identity, op.Time = r.u64(), int64(r.uvarint(math.MaxInt32))
			fallthrough
		case SetSpans:
			op.Text = r.string(core.GatherFrameBytesMax)
			if _, _, _, err := parseReplacement(op.Text); err != nil {
				r.fail(err)
			}
		case Retry, Fail:
			op.Attempts = uint16(r.uvarint(AttemptsMax))
			if op.Time = r.time(); op.Kind == Fail {
				_, op.Text = r.reason()
			}
		case MarkDeadLettering, MarkDead:
			op.Reason, op.Text = r.reason()
		case HandOff:
			op.Attempts, op.Time, op.Identity = uint16(r.uvarint(AttemptsMax)), r.time(), r.u64()
			if _, op.Text = r.reason(); op.Next != op.Base+1 || op.Attempts == 0 {
				r.fail(errors.New("found a stored lease that is not for one delivered record"))
			}
		case NoteKeys:
			op.Attempts, op.Text = uint16(r.uvarint(filterBitsMax)), r.string(4*NotedRecordsMax)
		default:
			r.fail(fmt.Errorf("found an operation of kind %d, which this build does not read", op.Kind))
		}
		if op.Base < 0 || op.Next < op.Base {
			r.fail(fmt.Errorf("an operation has an invalid offset range, from %d to %d", op.Base, op.Next))
		}
		if r.err == nil {
			ops, previous = append(ops, op), op.Next
		}
	}
	if r.err != nil {
		return Header{}, ops[:0], fmt.Errorf("queue entry of %d bytes: %w", len(body), r.err)
	}
	return h, ops, nil
}
