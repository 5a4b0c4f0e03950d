package read

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// downloadWaitMin is the minimum time that a fetch of one partition waits for a download.
const downloadWaitMin = 1e9

// awaitDownload handles a read whose records are not in the cache yet. The fetch gives up its memory.
// It waits only if it has nothing else to return.
func (f *fetch) awaitDownload(r *segment.Read, d *port.Download) {
	p := f.partition
	r.Release()
	if f.skippedGap {
		// The client would otherwise start at the same offset again, and might never get across a gap
		// that is larger than the cache.
		r.Next, r.Term = f.offset, core.Term(f.lastEpoch)
		if f.gaps == mail.GapsHidden {
			f.coverHiddenGap(r)
		} else {
			endWithControlBatch(r, epochAt(p.Partition, r.Next-1))
		}
		f.recordsLeft = 0 // no other chunk follows
		f.respond(r)
		return
	}
	f.releaseMemory()
	if f.set != nil {
		f.set.sources[f.part].download = d
		f.respondEmpty()
		return
	}
	if f.moreFollows { // the records were offloaded between two chunks
		f.fail(port.ErrDownloading)
		return
	}
	if f.downloadOffset != f.offset || f.downloadUntil == 0 { // crossing a gap extends the wait
		f.downloadOffset, f.downloadUntil = f.offset, max(f.deadline, p.Shard.Now+downloadWaitMin)
	}
	f.wakeBytes = math.MaxInt64 // new records don't help
	f.park(f.downloadUntil)
	f.download.Await(d, f)
}

// Downloaded reads again.
func (f *fetch) Downloaded() {
	f.stopWaiting()
	f.enqueue()
}

// downloadExpired ends a fetch whose download takes too long. Kafka clients expect an empty response.
// A native client gets an error, because it could mistake that for the end of the partition.
func (f *fetch) downloadExpired() {
	f.stopWaiting()
	if f.gaps == mail.GapsShown {
		f.fail(port.ErrDownloading)
	} else {
		f.respondEmpty()
	}
}

// Downloaded tells the reactor to read the watched partition again.
func (t *watch) Downloaded() {
	t.available = t.readyBytes
	t.signal(t.source.bounds())
}
