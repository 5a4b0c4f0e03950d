package mem

import "github.com/pulsemq/pulsemq/core"

// Device models the speed of a disk that several drivers share. Its medium handles requests one at a
// time, in order of arrival, so a large request delays every request after it. Latencies overlap, as
// they do on an NVMe drive. The drivers must share one clock and one goroutine.
//
// Times are in nanoseconds, and a zero field costs nothing.
type Device struct {
	// Bandwidth is in bytes per second, for reads and writes together.
	Bandwidth int64
	// IOPS limits the requests per second, independently of their size.
	IOPS int64
	// Latency is what a read or write takes in addition to its transfer.
	Latency int64
	// SyncLatency is what the sync of a file or directory takes once the cache is drained.
	SyncLatency int64
	// CacheBytes is the size of the volatile write cache. A write completes once it fits there, and a
	// sync waits until the cached writes of all files have reached the medium.
	CacheBytes int64
	// FUA lets a synchronous write that changes no metadata skip the sync, and overtake the cached writes.
	FUA bool
	// MetadataBytes is what the file system writes to make a change of metadata durable.
	MetadataBytes int64
	// AllocateLatency is what it takes to create, extend, rename or remove a file.
	AllocateLatency int64
	// DiscardBandwidth is how many bytes per second the medium frees, while it does nothing else.
	DiscardBandwidth int64

	// These count the requests that have reached the device.
	Reads, Writes, Syncs    int64
	BytesRead, BytesWritten int64

	idleAt     int64 // when the medium has handled all requests
	uncachedAt int64 // when it has handled the last request that didn't go through the cache
	admittedAt int64 // when IOPS allows the next request
}

// The profiles are typical of their kind of disk, and are not measurements of a product.
var (
	// ProtectedNVMe is a data center drive with power-loss protection, so it has no cache to drain.
	ProtectedNVMe = Device{Bandwidth: 2e9, IOPS: 400e3, Latency: 25e3, SyncLatency: 10e3, FUA: true,
		MetadataBytes: 8 << 10, AllocateLatency: 30e3, DiscardBandwidth: 20e9}
	// ConsumerSSD has a large cache, slow syncs and slow discards.
	ConsumerSSD = Device{Bandwidth: 450e6, IOPS: 80e3, Latency: 50e3, SyncLatency: 800e3, CacheBytes: 64 << 20,
		MetadataBytes: 8 << 10, AllocateLatency: 30e3, DiscardBandwidth: 2e9}
	// CloudVolume is network storage with limits on bandwidth and requests. Its writes are durable at once.
	CloudVolume = Device{Bandwidth: 125e6, IOPS: 3000, Latency: 700e3, SyncLatency: 10e3, FUA: true,
		MetadataBytes: 8 << 10, AllocateLatency: 30e3, DiscardBandwidth: 5e9}
)

// Request is an operation as a Device sees it.
type Request struct {
	Kind     core.DiskOpKind
	Bytes    int64 // that it reads, writes or frees
	Sync     bool  // as in core.DiskOp
	Metadata bool  // it can't be durable without the file's metadata
}

// Start queues a request at the time now and returns when it completes. Drivers call it for their
// operations. A test may call it for I/O that bypasses them, such as a worker's.
func (d *Device) Start(r Request, now int64) int64 {
	switch r.Kind {
	case core.DiskRead:
		d.Reads++
		d.BytesRead += r.Bytes
		return d.uncached(duration(r.Bytes, d.Bandwidth), now)
	case core.DiskWrite:
		d.Writes++
		d.BytesWritten += r.Bytes
		switch {
		case !r.Sync:
			return d.write(r.Bytes, now)
		case d.FUA && !r.Metadata:
			d.Syncs++
			return d.uncached(duration(r.Bytes, d.Bandwidth), now)
		}
		return d.sync(r.Metadata, now, d.write(r.Bytes, now))
	case core.DiskSync, core.DiskSyncDir:
		return d.sync(r.Metadata || r.Kind == core.DiskSyncDir, now, now)
	case core.DiskOpen, core.DiskClose:
		return now
	}
	if discard := duration(r.Bytes, d.DiscardBandwidth); discard > 0 {
		now = d.uncached(discard, now)
	}
	return now + d.AllocateLatency
}

// write returns when a write is in the cache, or on the medium if there is no cache.
func (d *Device) write(bytes, now int64) int64 {
	if d.CacheBytes == 0 {
		return d.uncached(duration(bytes, d.Bandwidth), now)
	}
	d.idleAt = max(d.idleAt, now) + duration(bytes, d.Bandwidth)
	return max(d.admit(now), d.idleAt-duration(d.CacheBytes, d.Bandwidth)) + d.Latency
}

// uncached returns when a request completes that needs the medium for some time. It overtakes the
// cached writes, and delays them.
func (d *Device) uncached(nanos, now int64) int64 {
	d.idleAt = max(d.idleAt, now) + nanos
	d.uncachedAt = max(d.uncachedAt, now) + nanos
	return max(d.admit(now), d.uncachedAt) + d.Latency
}

// sync returns when a sync completes that can't start before the time ready.
func (d *Device) sync(metadata bool, now, ready int64) int64 {
	d.Syncs++
	if metadata && d.MetadataBytes > 0 {
		ready = max(ready+d.Latency, d.write(d.MetadataBytes, now))
	}
	if d.CacheBytes > 0 {
		ready = max(ready, d.idleAt)
	}
	return ready + d.SyncLatency
}

// admit counts a request against IOPS, and returns when it may start.
func (d *Device) admit(now int64) int64 {
	at := max(d.admittedAt, now)
	d.admittedAt = at + duration(1, d.IOPS)
	return at
}

func duration(amount, perSecond int64) int64 {
	if perSecond == 0 {
		return 0
	}
	return int64(float64(amount) * 1e9 / float64(perSecond))
}
