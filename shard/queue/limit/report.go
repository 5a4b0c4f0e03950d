package limit

import (
	"encoding/binary"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Timeouts and intervals that partitions and their limiter agree on.
const (
	// ReportInterval is the longest interval between reports while a partition holds or wants
	// permits.
	ReportInterval = 250 * time.Millisecond
	// PermitLifetime is how long permits stay valid, counted from the report that requested them.
	PermitLifetime = 500 * time.Millisecond
	// WarmUp is how long a new limiter grants no permits. During that time the previous limiter's
	// permits expire, and partitions report what they hold.
	WarmUp = 2 * PermitLifetime
	// ReportTimeout is how long a partition's in-flight records still count toward the group's
	// limit after the partition stops reporting.
	ReportTimeout = 10 * time.Second

	// reservationTimeout is how long permits stay reserved for a partition. Reservations must
	// expire because the partition may miss the notice about them.
	reservationTimeout = ReportInterval + Burst
	// HandoverTime is how long a former leader's leases still count toward the group's limit.
	// Workers are still processing those records, and will resume the leases with the new leader.
	HandoverTime = 2 * time.Second
)

// Report is a partition's status message to a group's limiter.
//
//	partition u64 | leader epoch u32 | held u32 | wanted u32 | unused u32 | succeeded u32 | failed u32
//	| breaker open u8 | took over u8, without trailing zeros
type Report struct {
	Partition core.PartitionID
	Epoch     core.LeaderEpoch
	Held      int // records in flight, and permits that may still be used
	Wanted    int // permits

	// Counts since the previous report. If they are lost, the group runs slightly below its rate,
	// and its breaker reacts slightly later.
	Unused            int // permits
	Succeeded, Failed int // deliveries

	BreakerOpen bool // the last state the partition learned, possibly from another limiter
	TookOver    bool // Held includes the previous leader's leases
}

const reportBytes = 8 + 6*4

// Bytes encodes the report as a message body.
func (r *Report) Bytes() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, reportBytes+2), uint64(r.Partition))
	for _, n := range [...]int{int(r.Epoch), r.Held, r.Wanted, r.Unused, r.Succeeded, r.Failed} {
		b = binary.BigEndian.AppendUint32(b, uint32(n))
	}
	switch {
	case r.BreakerOpen && r.TookOver:
		b = append(b, 1, 1)
	case r.TookOver:
		b = append(b, 0, 1)
	case r.BreakerOpen:
		b = append(b, 1)
	}
	return b
}

// ParseReport decodes the output of Bytes. It ignores trailing bytes, which a later release may
// add.
func ParseReport(b []byte) (r Report, ok bool) {
	if len(b) < reportBytes {
		return r, false
	}
	field := func(i int) int { return int(binary.BigEndian.Uint32(b[8+4*i:])) }
	flag := func(i int) bool { return len(b) > reportBytes+i && b[reportBytes+i] == 1 }
	return Report{core.PartitionID(binary.BigEndian.Uint64(b)), core.LeaderEpoch(field(0)),
		field(1), field(2), field(3), field(4), field(5), flag(0), flag(1)}, true
}
