package health

import "time"

// Cause is a kind of delay. The numbers are on the wire. A delay can show up under later causes too,
// so a verdict names the first one that applies.
type Cause uint8

// The causes.
const (
	None      Cause = iota
	CPU             // how late a shard's timers fire
	Writes          // how long an fsync takes
	Reads           // how long a small probe read takes
	Network         // the round-trip time to a majority
	Bandwidth       // how long batches wait for acks on the node's best link
	// Fetches is how long the disk reads for consumers take. It starts the probes.
	Fetches
	causes
)

// String returns the name in logs and metrics.
func (c Cause) String() string {
	return [causes]string{"none", "cpu", "writes", "reads", "network", "bandwidth", "fetches"}[c]
}

// Measurement is a mean delay, and the load under which it was measured.
type Measurement struct {
	Delay time.Duration // 0 if nothing was measured
	Load  uint64        // per second: requests for CPU, otherwise bytes
}

// worse returns the longer delay and the higher load.
func (m Measurement) worse(other Measurement) Measurement {
	return Measurement{max(m.Delay, other.Delay), max(m.Load, other.Load)}
}

// plus combines the measurements of two shards.
func (m Measurement) plus(other Measurement) Measurement {
	return Measurement{max(m.Delay, other.Delay), m.Load + other.Load}
}

const (
	// slowFactor is how many times longer than a peer's delay a slow node's delay is.
	slowFactor = 4

	// fetchWaitMax is how long a healthy node's disk scheduler may hold back a consumer's read.
	fetchWaitMax = time.Second

	// Any healthy machine handles these loads, so they don't explain a delay.
	lightRequests = 2000
	lightBytes    = 32 << 20
)

// floors are the delays below which a node is never slow, however fast its peers are.
var floors = [causes]time.Duration{
	CPU: 20 * time.Millisecond, Writes: 50 * time.Millisecond, Reads: 50 * time.Millisecond,
	Network: 25 * time.Millisecond, Bandwidth: 250 * time.Millisecond, Fetches: 50 * time.Millisecond,
}

// comparable reports whether a peer's measurement shows how it would do with this node's load. If a
// node is only busy, moving its leaders would just move the problem.
func (c Cause) comparable(own, peer Measurement) bool {
	// A peer without reads starts to probe its disk long before there is a verdict.
	if peer.Delay == 0 && c != Reads {
		return false
	}
	similar := own.Load <= 2*peer.Load
	switch c {
	case CPU:
		// Turns are short under any load, but a crowded machine makes a busy thread wait longer.
		return similar || own.Load <= lightRequests || own.Delay >= 2*floors[CPU]
	case Bandwidth:
		return own.Load <= peer.Load
	}
	return similar || own.Load <= lightBytes
}
