package read

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/push"
)

// delivery is one push to a subscription.
type delivery struct {
	push.Delivery
	source *subscribedPartition
}

var deliveries = port.NewPool[delivery]()

// Serve starts one push, for the partition that has been ready the longest.
func (s *subscription) Serve() push.Next {
	if s.ready.Len() == 0 || !s.CanDeliver() {
		return push.Done
	}
	want := s.requestSize()
	if h := s.ready.Front(); !h.Ended { // a partition that waits for memory keeps its place
		switch {
		case h.partition.ReadBudgetExhausted():
			s.ready.Push(s.ready.Pop())
			return push.Requeue
		case !s.Fits(want):
			return push.Done
		case !s.shard.MayRead(s.Client.ExpectedSize(want)):
			return push.AwaitMemory
		}
	}
	if h := s.ready.Pop(); !h.Ended {
		if err := h.partition.CheckReadOffset(h.offset, h.lastEpoch); err != nil {
			h.fail(err)
		} else {
			h.partition.Read(&h.reserve(want).Read)
		}
	}
	if s.ready.Len() == 0 || !s.CanDeliver() {
		return push.Done
	}
	return push.Requeue
}

// NextReadSize returns the expected size of the next push.
func (s *subscription) NextReadSize() int64 {
	if s.Ended() {
		return 0
	}
	return s.Client.ExpectedSize(s.requestSize())
}

// requestSize returns how many bytes the next push asks for.
func (s *subscription) requestSize() int64 {
	if s.ready.Len() > 1 {
		return s.shard.ReadSize(s.Client, min(s.Credit, deliverBytesShared))
	}
	return s.shard.ReadSize(s.Client, min(s.Credit, core.ResponseChunkBytesMax))
}

// reserve starts a delivery of the partition's unread records.
func (h *subscribedPartition) reserve(want int64) *delivery {
	s, p := h.subscription, h.partition
	h.state = pushReading
	d := deliveries.Get(p.Shard)
	d.source = h
	s.Reserve(&d.Delivery, p.Partition, push.ReadRange{Offset: h.offset, Bytes: want,
		Records: s.shard.Options.FetchRecordsMax}, want, d)
	return d
}

// ReadDone pushes the result of the read.
func (d *delivery) ReadDone(r *segment.Read) {
	h := d.source
	s, p := h.subscription, h.partition
	expiry.Filter(p.Partition, r)
	showFinalGap(p.Partition, r)
	if h.Ended || s.Ended() || r.Err != nil || p.Retired || r.Bytes == 0 || r.Next > p.StableOffset() {
		d.abort(r)
		return
	}
	p.ChargeRead(r.Bytes)
	if !s.shard.AdmitResult(s.Client, r, d.Reserved) {
		d.abort(r)
		return
	}
	p.CountRead(r)
	s.Credit += int64(r.BytesMax - r.Bytes) // the last push may overdraw by a batch
	s.AdjustReservation(&d.Delivery, port.Pinned(r.Slabs, r.Bytes))
	h.offset, h.lastEpoch, h.state = r.Next, core.LeaderEpoch(r.Term), pushIdle
	s.ResponseOf(mail.ResponseDeliver, p.Partition, h.offset, s.shard.Pack(r, d))
	s.Send()
	h.wake()
	s.Resume()
}

// abort ends a delivery that pushes nothing.
func (d *delivery) abort(r *segment.Read) {
	h := d.source
	p := h.partition
	var err *proto.Error
	if r.Err != nil || p.Retired {
		err = p.ReadError(r)
	}
	empty, next, download := r.Bytes == 0, r.Next, port.PendingDownload(r.Err)
	refused := errors.Is(r.Err, segment.ErrStoreBusy) && !p.Retired
	if refused {
		h.subscription.AwaitStore()
	}
	r.Release()
	h.subscription.Credit += int64(r.BytesMax)
	d.Returned(d.Reserved)
	switch {
	case h.Ended || h.subscription.Ended():
		return
	case download != nil && !p.Retired:
		h.download.Await(download, h)
		return
	case refused:
	case err != nil:
		h.fail(err)
		return
	case empty: // only frames without records
		// The skipped frames may be from later epochs, so the last epoch is unknown.
		h.offset, h.lastEpoch = max(h.offset, next), -1
	default: // there is no memory for the records, or the stable offset moved back during the read
	}
	h.state = pushIdle
	h.wake()
}

// Returned is called once a push has been written to its socket. It resumes the subscription.
func (d *delivery) Returned(bytes int64) {
	s := d.source.subscription
	d.Reset()
	d.source = nil
	deliveries.Put(s.Shard, d)
	s.Delivered(bytes)
}
