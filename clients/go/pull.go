package pulsemq

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// fetchWaitShared is how long a long poll may wait at the broker while other partitions wait for
	// their turn.
	fetchWaitShared = 10 * time.Millisecond

	// fetchBytesIdle is the fetch size for a partition that has caught up. Its fetch waits at the
	// broker with the requested bytes reserved, so at full size a few idle partitions would take up
	// the whole buffer.
	fetchBytesIdle = 64 << 10

	// batchBytesAssumed is the batch size that a consumer expects until it has seen one. It is about the
	// broker's default limit.
	batchBytesAssumed = 1 << 20

	// fetchBytesSmall is the size below which a response goes to the application before the next fetch
	// is sent. After a larger one, the consumer is probably behind, and prefetching matters more.
	fetchBytesSmall = 16 << 10
)

// waitsInSubscription reports whether partitions that have caught up wait in a subscription. Otherwise
// they long-poll. The upgrade tests use brokers before 0.7, which allow a connection only a few subscriptions.
func (k *Consumer) waitsInSubscription(live *conn.Conn) bool {
	return k.config.fetchBytesMin <= 1 && !k.config.stopAtEnd &&
		slices.Contains(live.Hello.Features, proto.FeatureManySubscriptions)
}

// fetchWait returns how long a fetch that reserves the given bytes may wait at the broker.
func (p *part) fetchWait(live *conn.Conn, reserve int64) time.Duration {
	k := p.consumer
	switch {
	case p.blocked():
		return fetchWaitBlocked
	case p.end >= 0 || k.waitsInSubscription(live):
		return 0
	case len(k.hungry) == 0 && len(k.parts) <= k.config.fetchConcurrency &&
		int64(len(k.parts))*reserve <= int64(k.config.bufferBytes):
		return k.config.fetchWait
	case p.highWatermark < 0:
		return 0 // the partition may be empty, and thousands of others may be waiting for their first fetch
	}
	return min(k.config.fetchWait, fetchWaitShared)
}

// fetch requests records, or queues the partition if there is no buffer space. The caller must hold
// the consumer's lock.
func (p *part) fetch(live *conn.Conn, leader cluster.Partition) {
	k := p.consumer
	config := &k.config
	if p.bytes >= int64(config.fetchBytes) {
		return // enough is prefetched; returning it reschedules the partition
	}
	reserve := p.reserve()
	if !p.fed && len(k.hungry) > 0 || !k.roomFor(reserve) {
		if !p.hungry {
			p.hungry = true
			k.hungry = append(k.hungry, p)
		}
		k.feed()
		return
	}
	wait := p.fetchWait(live, reserve)
	bytesMin := config.fetchBytesMin
	if p.blocked() {
		bytesMin = 1 // with 0, the broker would not wait
	}
	inquiry := p.inquiry
	p.fetching, p.waiting = true, false
	k.fetches++
	k.bytes += reserve
	first, over := true, false // used only by the connection's reader
	request := &conn.Request{
		Message: &proto.FetchRequest{
			TopicID: p.id, Partition: p.number, LeaderEpoch: leader.LeaderEpoch, Offset: p.next,
			LastEpoch: p.nextEpoch,
			MinBytes:  uint32(bytesMin), MaxWaitMs: uint32(wait.Milliseconds()),
			MaxBytes: uint32(min(reserve, int64(config.fetchBytes))), MaxRecords: uint32(config.fetchRecords),
		},
		Keep:  true,
		Wait:  wait,
		Alone: k.fetches == len(k.parts),
	}
	if k.reuse != nil {
		request.Buffer = k.reuse.buffer
	}
	request.Done = func(payload []byte, err error) bool {
		var response proto.FetchResponse
		if err == nil {
			err = response.Decode(payload)
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		current := p.inquiry == inquiry && !p.removed
		if err != nil || !response.More {
			over = true
			k.fetches--
			k.bytes -= reserve
			if current {
				p.fetching = false
			}
		}
		// Go runs the goroutine that was woken last first, so waking the scheduler early runs it later.
		early := over && len(payload) < fetchBytesSmall
		if early {
			k.scheduler.look(p)
		}
		if current {
			if err != nil {
				p.onRejected(err)
			} else {
				p.fetched(&response, payload, first)
			}
		}
		first = false
		if over {
			k.feed()
		}
		if over && !early {
			k.scheduler.look(p)
		}
		return !over
	}
	if err := live.Start(request); err != nil {
		k.fetches--
		k.bytes -= reserve
		p.fetching = false
		p.onRejected(err)
	}
}

// reserve returns the buffer space that a fetch for the partition reserves. On a wide topic, only a
// known backlog gets the full size, or reservations would leave no room for pushes. A response has
// at least one batch, so a partition that may have a backlog reserves enough for that.
func (p *part) reserve() int64 {
	k := p.consumer
	bytes := int64(k.config.fetchBytes)
	wide := int64(len(k.parts))*bytes >= int64(k.config.bufferBytes)
	if p.next == p.highWatermark || wide && p.end < 0 && (p.waiting || p.highWatermark < 0) {
		bytes = min(bytes, fetchBytesIdle)
	}
	if p.next == p.highWatermark {
		return bytes
	}
	assumed := min(batchBytesAssumed, int64(k.config.bufferBytes)/2)
	return max(bytes, cmp.Or(p.batchBytes, k.batchBytes, assumed))
}

// roomFor reports whether another fetch that reserves the given bytes is allowed.
func (k *Consumer) roomFor(bytes int64) bool {
	return k.fetches < k.config.fetchConcurrency && k.fits(bytes)
}

// fits reports whether the buffer has room for the given bytes.
func (k *Consumer) fits(bytes int64) bool {
	return k.bytes == 0 || k.bytes+bytes <= int64(k.config.bufferBytes)
}

// fetched handles one frame of a fetch response, decoded from payload. Only an empty first frame means
// that no records are left. A later one is also empty if the next batch would exceed the fetch's limits.
func (p *part) fetched(r *proto.FetchResponse, payload []byte, first bool) {
	if len(r.Batches) > 0 {
		p.received(r.Batches, r.HighWatermark, payload, nil)
		p.caughtUp = p.next >= r.HighWatermark
		return
	}
	p.caughtUp = first || p.next >= r.HighWatermark
	if !p.refused {
		p.failures = 0
		p.consumer.accepted(p.base())
	}
	p.highWatermark = r.HighWatermark
	if p.end >= 0 && first && !r.More && r.HighWatermark >= p.end {
		// No records remain before the end, because compaction removed them.
		p.ended = true
		p.consumer.some.fire()
	}
}
