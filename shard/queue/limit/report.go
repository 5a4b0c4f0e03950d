package limit

import (
	"encoding/binary"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// The times that partitions and their limiter rely on.
const (
	// ReportEvery is how often a partition reports at least while it holds or wants anything.
	ReportEvery = 250 * time.Millisecond
	// PermitLifetime is for how long after its report a partition may use what it was answered.
	PermitLifetime = 500 * time.Millisecond
	// WarmUp is for how long a new limiter only listens: the permits of the one before run out,
	// and partitions tell what they hold.
	WarmUp = 2 * PermitLifetime
	// SilenceMax is for how long the records of a partition count that does not report.
	SilenceMax = 10 * time.Second

	// reservedFor is how long permits wait for their partition, which may miss the notice.
	reservedFor = ReportEvery + Burst
	// handoverTime is for how long the leases of a former leader count: members work on them still,
	// and take them up with the new one.
	handoverTime = 2 * time.Second
)

// Report is what a partition tells the limiter of one group.
//
//	partition u64 | leader epoch u32 | held u32 | wanted u32 | unused u32 | succeeded u32 | failed u32
//	and a byte 1 when the breaker is open
type Report struct {
	Partition core.PartitionID
	Epoch     core.LeaderEpoch
	Held      int // records in flight, and permits that may still be used
	Wanted    int // permits

	// Since the report before. When these are lost the group is a little slower than its rate, and
	// its breaker judges a little later.
	Unused            int // permits
	Succeeded, Failed int // deliveries

	BreakerOpen bool // as the partition last heard, maybe from another limiter
}

const reportBytes = 8 + 6*4

// Bytes is the report as the body of a message.
func (r *Report) Bytes() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, reportBytes+1), uint64(r.Partition))
	for _, n := range [...]int{int(r.Epoch), r.Held, r.Wanted, r.Unused, r.Succeeded, r.Failed} {
		b = binary.BigEndian.AppendUint32(b, uint32(n))
	}
	if r.BreakerOpen {
		b = append(b, 1)
	}
	return b
}

// ParseReport reads what Bytes wrote; a later release may have more behind it.
func ParseReport(b []byte) (r Report, ok bool) {
	if len(b) < reportBytes {
		return r, false
	}
	field := func(i int) int { return int(binary.BigEndian.Uint32(b[8+4*i:])) }
	return Report{core.PartitionID(binary.BigEndian.Uint64(b)), core.LeaderEpoch(field(0)),
		field(1), field(2), field(3), field(4), field(5),
		len(b) > reportBytes && b[reportBytes] == 1}, true
}
