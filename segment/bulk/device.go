package bulk

import (
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// protectNanos is how long bulk I/O stays limited after a small producer's write.
	protectNanos = int64(time.Second)

	// renewNanos is how often the shards extend that time, so that they rarely write to shared
	// memory.
	renewNanos = protectNanos / 16
)

// Device is the state that all shards and workers share about their disk. The zero value never
// limits anything.
type Device struct {
	delayMax     int64
	limitedUntil atomic.Int64 // monotonic
	workerFiles  atomic.Int64 // open through Files
}

// NewDevice returns a device on which bulk I/O should delay a journal write by about delayMax at
// most. With core.DurationUnlimited, bulk I/O is never limited.
func NewDevice(delayMax time.Duration) *Device {
	if delayMax == core.DurationUnlimited {
		return &Device{}
	}
	return &Device{delayMax: int64(delayMax)}
}

// Protect reports that a small producer is waiting for a journal write, at a monotonic time.
func (d *Device) Protect(now int64) {
	if until := now + protectNanos; d.delayMax > 0 && until-d.limitedUntil.Load() >= renewNanos {
		d.limitedUntil.Store(until)
	}
}

// Limited reports whether bulk I/O is limited at a monotonic time.
func (d *Device) Limited(now int64) bool { return now < d.limitedUntil.Load() }
