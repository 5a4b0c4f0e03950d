package read

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
	"github.com/pulsemq/pulsemq/shard/port"
)

// fetch is one FETCH request. It exists until the reactor (network thread) has sent its last
// batches.
//
// Invariant: a fetch is in exactly one place: the partition's waiters (waiterIndex >= 0), a run or
// memory queue (queued), the store (reading) or the reactor (atReactor). If the done field is set,
// the fetch has finished, and is released as soon as its current holder hands it back.
type fetch struct {
	read      segment.Read
	timer     port.Timer
	partition *Partition
	client    *port.Connection
	link      port.FetchLink // in the connection's fetches

	set  *fetchSet // nil unless the fetch reads one part of a set
	part int

	conn     mail.ConnRef
	id       uint64
	reactor  uint8
	received int64

	requested core.Offset // the client's position
	offset    core.Offset
	// Epoch of the last record that the client read or was sent; -1 if unknown.
	lastEpoch   core.LeaderEpoch
	bytesLeft   int
	recordsLeft int
	bytesMin    int
	gaps        mail.Gaps
	uncommitted bool
	deadline    int64
	wakeBytes   int64       // value of partition.AppendedBytes at which there may be enough data
	wakeAbove   core.Offset // the fetch keeps waiting until its readEnd passes this offset

	waiterIndex   int // index in partition.waiters, or -1
	queued        bool
	reading       bool
	atReactor     bool
	done          bool
	waitExpired   bool // the wait has expired: respond with whatever is available
	moreFollows   bool // a chunk has been sent with More set
	skippedGap    bool // it has passed a gap that the client has not been told about
	reservedBytes int64

	download       port.DownloadWait // only while it is in the partition's waiters
	downloadOffset core.Offset
	downloadUntil  int64 // the end of the wait for the records at downloadOffset
}

var fetchPool = port.NewPool[fetch]()

// release returns the fetch to the pool.
func (f *fetch) release() {
	shard := f.partition.Shard
	*f = fetch{read: segment.Read{Slices: f.read.Slices[:0], Slabs: f.read.Slabs[:0]}}
	fetchPool.Put(shard, f)
}

// Fetch accepts a FETCH. All fetches are read together when the turn is flushed.
func (p *Partition) Fetch(r *mail.Request) *proto.Error {
	if p.Leaving {
		return mail.ErrMoved
	}
	if err := p.CheckFetchOffset(r.Offset, r.LastEpoch, r.Gaps); err != nil {
		return err
	}
	p.requestedAt = p.Shard.Now
	if set, ok := r.Body.(*fetchSet); ok {
		set.accept(p)
		return nil
	}
	client := p.Shard.Connection(r)
	if client.Fetches() >= fetchesPerConnectionMax {
		return errOverloadedConnection
	}
	p.newFetch(r, client).enqueue()
	return nil
}

// newFetch creates the fetch for a request, and adds it to its connection.
func (p *Partition) newFetch(r *mail.Request, client *port.Connection) *fetch {
	m := p.Shard
	f := fetchPool.Get(m)
	f.partition, f.conn, f.id, f.reactor, f.received = p, r.Conn, r.ID, r.Reactor, r.Received
	f.offset, f.lastEpoch, f.gaps, f.waiterIndex = r.Offset, r.LastEpoch, r.Gaps, -1
	f.requested, f.uncommitted = r.Offset, r.Uncommitted
	f.bytesLeft = clampLimit(r.BytesMax, m.Options.FetchBytesMax)
	f.recordsLeft = clampLimit(r.RecordsMax, m.Options.FetchRecordsMax)
	f.bytesMin = min(int(r.BytesMin), f.bytesLeft, core.ResponseChunkBytesMax)
	f.deadline = max(r.Received, m.Now-int64(m.Options.FetchWaitMax)) +
		min(max(r.Wait, 0), int64(m.Options.FetchWaitMax))
	f.waitExpired = f.bytesMin == 0 || f.deadline <= m.Now
	f.client = client
	client.AddFetch(f, &f.link)
	return f
}

// clampLimit caps requested at limit. 0 selects the limit.
func clampLimit(requested uint32, limit int) int {
	if requested == 0 || int64(requested) > int64(limit) {
		return limit
	}
	return int(requested)
}

// readEnd returns the offset at which the fetch stops.
func (f *fetch) readEnd() core.Offset { return f.partition.ReadEnd(f.uncommitted) }

func (f *fetch) enqueue() {
	f.queued = true
	f.partition.shard.runnable.Push(f)
}

// run reads the next chunk, or waits for data.
func (f *fetch) run() {
	p := f.partition
	m := p.Shard
	if f.done {
		f.release()
		return
	}
	if err := f.checkServable(); err != nil {
		f.fail(err)
		return
	}
	if f.offset >= f.readEnd() {
		f.waitFor(0)
		return
	}
	want := f.requestSize()
	expected := f.client.ExpectedSize(want)
	switch {
	case p.ReadBudgetExhausted():
		f.enqueue()
		return
	case f.set != nil && !(m.HasReadMemoryFor(f.client, want) && m.MayRead(expected)) &&
		f.set.skipForMemory(f):
		f.end()
		return
	case !m.HasReadMemoryFor(f.client, want):
		f.waitForMemory()
		m.WaitForConnection(f.client, f)
		return
	case !m.MayRead(expected):
		f.waitForMemory()
		m.WaitForMemory(f)
		return
	}
	f.begin(want)
	p.Read(&f.read)
}

// begin reserves memory for one chunk and sets up its read.
func (f *fetch) begin(want int64) {
	f.reservedBytes = f.partition.Shard.ReserveRead(f.client, want)
	f.reading = true
	f.read.Offset, f.read.Limit, f.read.Uncommitted = f.offset, f.readEnd(), f.uncommitted
	f.read.BytesMax, f.read.RecordsMax, f.read.Owner = int(want), f.recordsLeft, f
	f.read.AlsoExpired = f.partition.ServesExpired(f.gaps)
}

// NextReadSize returns the expected size of the next read.
func (f *fetch) NextReadSize() int64 {
	if f.done {
		return 0
	}
	return f.client.ExpectedSize(f.requestSize())
}

// requestSize returns how many bytes the next read asks for.
func (f *fetch) requestSize() int64 {
	return f.partition.Shard.ReadSize(f.client, int64(min(f.bytesLeft, core.ResponseChunkBytesMax)))
}

func (f *fetch) checkServable() *proto.Error {
	p := f.partition
	if p.Retired {
		return p.RetiredErr
	}
	if p.Shard.Stopping {
		return port.ErrShuttingDown
	}
	if p.Leaving {
		return mail.ErrMoved
	}
	return p.CheckFetchOffset(f.offset, f.lastEpoch, f.gaps)
}

// ReadDone handles the result of the read.
func (f *fetch) ReadDone(r *segment.Read) {
	p := f.partition
	f.reading = false
	if f.done {
		f.discard(r)
		f.release()
		return
	}
	expiry.Filter(p.Partition, r)
	if r.Err != nil || p.Retired {
		if d := port.PendingDownload(r.Err); d != nil && !p.Retired {
			f.awaitDownload(r, d)
			return
		}
		if errors.Is(r.Err, segment.ErrStoreBusy) && !p.Retired {
			f.awaitStore(r)
			return
		}
		err := p.ReadError(r)
		f.discard(r)
		f.fail(err)
		return
	}
	if r.Next > f.readEnd() {
		// The topic's durability setting was raised during the read, which moved the high watermark
		// back, or a follower has received its first transactional batch. Wait until the records
		// are visible again.
		f.discard(r)
		f.enqueue()
		return
	}
	p.ChargeRead(r.Bytes)
	switch f.gaps {
	case mail.GapsShown:
		showFinalGap(p.Partition, r)
	case mail.GapsHidden:
		if f.skipGap(r) {
			return
		}
		if onlyGap := endsInGap(r, f.readEnd()) && !expiry.HasRecords(r); onlyGap {
			f.coverHiddenGap(r)
		} else {
			expiry.DropEmpty(r)
		}
	case mail.GapsSkipped:
		if f.skipGap(r) {
			return
		}
		if endsInGap(r, f.readEnd()) {
			endWithControlBatch(r, epochAt(p.Partition, r.Next-1))
		}
	}
	found := r.Bytes
	if !f.moreFollows && !f.waitExpired && found < f.bytesMin && r.Next >= f.readEnd() &&
		found < f.bytesLeft {
		f.discard(r)
		f.waitFor(found)
		return
	}
	if f.moreFollows && (found > f.bytesLeft || r.Records > f.recordsLeft) {
		// Only the first batch of a response may exceed the limits.
		f.discard(r)
		f.respondEmpty()
		return
	}
	if found == 0 { // only frames without records between offset and limit
		// The skipped frames may be from later epochs, so the last epoch is unknown.
		f.offset, f.lastEpoch = max(f.offset, r.Next), -1
		f.discard(r)
		if f.offset < f.readEnd() {
			f.enqueue()
		} else {
			f.waitFor(0)
		}
		return
	}
	if !p.Shard.AdmitResult(f.client, r, f.reservedBytes) {
		f.discard(r)
		f.enqueue()
		return
	}
	f.respond(r)
}

// skipGapMax is how long past its deadline a fetch searches for the end of a gap.
const skipGapMax = 1e9

// skipGap continues reading if a read returned only empty batches and the log has more.
func (f *fetch) skipGap(r *segment.Read) bool {
	p := f.partition
	if r.Bytes == 0 || r.Next >= f.readEnd() || p.Shard.Now >= f.deadline+skipGapMax ||
		expiry.HasRecords(r) {
		return false
	}
	p.Stats.Expired += int64(r.Filtered)
	f.offset, f.lastEpoch, f.skippedGap = r.Next, core.LeaderEpoch(r.Term), true
	f.discard(r)
	f.enqueue()
	return true
}

// respond sends one chunk.
func (f *fetch) respond(r *segment.Read) {
	p := f.partition
	m := p.Shard
	p.CountRead(r)
	if f.set != nil {
		f.set.compact(r)
	}
	pinned := port.Pinned(r.Slabs, r.Bytes)
	m.AdjustMemory(f.client, pinned, f.reservedBytes)
	f.reservedBytes = pinned
	// The log may be truncated before the next chunk.
	f.requested, f.offset, f.lastEpoch, f.skippedGap = r.Next, r.Next, core.LeaderEpoch(r.Term), false
	// Another chunk follows if the client allows more than one chunk.
	chunked := core.ResponseChunkBytesMax < f.bytesLeft
	f.bytesLeft -= r.Bytes
	f.recordsLeft -= r.Records
	f.moreFollows = chunked && f.bytesLeft > 0 && f.recordsLeft > 0 && f.offset < f.readEnd() &&
		!p.Offloaded(f.offset) // the next chunk might have to wait for a download
	f.atReactor = true
	f.send(m.Pack(r, f))
	if !f.moreFollows {
		f.end()
	}
}

// send sends a response. batches is nil if it has no records.
func (f *fetch) send(batches *mail.Batches) {
	if f.set != nil {
		f.set.store(f, batches)
		return
	}
	p := f.partition
	a := p.NewResponse(mail.ResponseFetch, f.conn, f.id, f.received)
	a.Offset, a.Batches, a.More = f.offset, batches, f.moreFollows && batches != nil
	p.Shard.Send(f.reactor)
}

func (f *fetch) respondEmpty() {
	f.send(nil)
	f.end()
}

// fail responds to the fetch with an error.
func (f *fetch) fail(err *proto.Error) {
	p := f.partition
	if f.set != nil {
		f.set.parts[f.part].Outcome = mail.FetchFailed
	} else if err == mail.ErrMoved {
		f.giveBack()
		return
	}
	p.Shard.RejectByID(f.reactor, f.conn, f.id, p.ID, f.received, err)
	f.end()
}

// end removes the fetch from its connection. It is released once nothing refers to it.
func (f *fetch) end() {
	m := f.partition.Shard
	f.done = true
	m.Wheel.Disarm(&f.timer)
	f.download.Cancel()
	f.client.RemoveFetch(&f.link)
	m.ReleaseConnection(f.client)
	if f.set != nil {
		f.set.ended(f)
	}
	if !f.queued && !f.reading && !f.atReactor {
		f.release()
	}
}

// Cancel ends the fetch without a response, because its connection has closed.
func (f *fetch) Cancel() {
	if f.waiterIndex >= 0 {
		f.stopWaiting()
	}
	f.end()
}

// discard drops the result of a read, and returns its memory.
func (f *fetch) discard(r *segment.Read) {
	r.Release()
	f.releaseMemory()
}

func (f *fetch) releaseMemory() {
	held := f.reservedBytes
	f.reservedBytes = 0
	f.partition.Shard.ReleaseMemory(f.client, held)
}

// Returned resumes the fetch once a chunk has been written to its socket.
func (f *fetch) Returned(int64) {
	f.atReactor = false
	f.releaseMemory()
	if f.done {
		f.release()
		return
	}
	f.enqueue()
}
