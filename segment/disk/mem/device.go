package mem

import "github.com/pulsemq/pulsemq/core"

// Device models the speed of a disk that several drivers share. It transfers reads and writes one
// at a time, in order of arrival, so a large request delays every request after it. Latencies
// overlap, as they do on an NVMe drive. The drivers must share one clock and one goroutine.
type Device struct {
	// Bandwidth is in bytes per second, for reads and writes together. Zero is unlimited.
	Bandwidth int64
	// Latency is the nanoseconds that a read or write takes in addition to its transfer.
	Latency int64
	// SyncLatency is the nanoseconds that the sync of a file or directory takes.
	SyncLatency int64

	// These count the requests that have reached the device.
	Reads, Writes, Syncs    int64
	BytesRead, BytesWritten int64

	idleAt int64 // when the last queued transfer ends
}

// Start queues a request at the time now and returns when it completes. Drivers call it for their
// operations. A test may call it for I/O that bypasses them, such as a worker's.
func (d *Device) Start(kind core.DiskOpKind, bytes int, now int64) int64 {
	switch kind {
	case core.DiskRead:
		d.Reads++
		d.BytesRead += int64(bytes)
	case core.DiskWrite:
		d.Writes++
		d.BytesWritten += int64(bytes)
	case core.DiskSync, core.DiskSyncDir:
		d.Syncs++
		return now + d.SyncLatency
	default:
		return now
	}
	d.idleAt = max(d.idleAt, now)
	if d.Bandwidth > 0 {
		d.idleAt += int64(bytes) * 1e9 / d.Bandwidth
	}
	return d.idleAt + d.Latency
}
