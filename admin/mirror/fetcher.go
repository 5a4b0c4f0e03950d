package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// fetchBytesMax limits a response. The source exceeds it only for a single larger batch.
	fetchBytesMax = 16 << 20
	// A partition's share of a response lies between these limits.
	partitionBytesMin = 1 << 20
	partitionBytesMax = 4 << 20
	// bufferedBytesMax limits the batches that are being written. At the limit, fetching pauses.
	bufferedBytesMax = 64 << 20

	// idleWait is how long the source holds a fetch that has no data.
	idleWait = 500 * time.Millisecond
	// busyWait replaces idleWait while some partitions are left out of the fetch. It is also how long
	// a slow partition can delay the others.
	busyWait = 50 * time.Millisecond

	// These limit the partitions that are written or positioned at the same time.
	writersMax     = 256
	positionersMax = 8
)

var errNoLeader = errors.New("the partition has no leader at the source")

// fetcher fetches the partitions that one source broker leads.
type fetcher struct {
	*Mirror
	broker     int32
	partitions []*partition // guarded by Mirror.mu
}

// assign gives each running partition to the fetcher of its leader.
func (m *Mirror) assign(ctx context.Context) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.fetchers {
		f.partitions = nil
	}
	for p := range m.running {
		if p.leader.broker < 0 {
			p.err = errNoLeader
			continue
		}
		f := m.fetchers[p.leader.broker]
		if f == nil {
			f = &fetcher{Mirror: m, broker: p.leader.broker}
			m.fetchers[f.broker] = f
			m.goroutines.Go(func() { f.run(ctx) })
		}
		f.partitions = append(f.partitions, p)
	}
}

func (f *fetcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		if claimed, request := f.claim(ctx); len(claimed) > 0 {
			f.fetch(ctx, claimed, request)
		} else {
			core.Sleep(ctx, busyWait)
		}
	}
}

// claim claims the partitions that are ready, and returns the request for them. It starts to
// position those that need it.
func (f *fetcher) claim(ctx context.Context) (claimed []*partition, request *kmsg.FetchRequest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now, wait := time.Now(), idleWait
	for _, p := range f.partitions {
		switch {
		case p.stopped || p.topic.state != StateMirroring:
		case p.busy || now.Before(p.retryAt) || f.buffered.Load() >= bufferedBytesMax:
			wait = busyWait
		case !p.positioned:
			p.busy, wait = true, busyWait
			f.goroutines.Go(func() { f.reposition(ctx, p) })
		default:
			p.busy, claimed = true, append(claimed, p)
		}
	}
	// The source fills a response in order, so the partitions that have waited longest go first.
	slices.SortStableFunc(claimed, func(a, b *partition) int { return cmp.Compare(a.served, b.served) })
	return claimed, fetchRequest(claimed, wait)
}

// reposition positions a claimed partition. A success does not reset its backoff, because the
// failure may be in a later step.
func (f *fetcher) reposition(ctx context.Context, p *partition) {
	f.positioners <- struct{}{}
	defer func() { <-f.positioners }()
	if err := f.position(ctx, p); err != nil {
		f.release(ctx, p, err)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	p.busy = false
}

func fetchRequest(partitions []*partition, wait time.Duration) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.MaxWaitMillis, request.MinBytes, request.MaxBytes = int32(wait.Milliseconds()), 1, fetchBytesMax
	request.IsolationLevel, request.SessionEpoch = readCommitted, -1
	share := min(max(fetchBytesMax/max(len(partitions), 1), partitionBytesMin), partitionBytesMax)
	for i, p := range partitions {
		if i == 0 || partitions[i-1].topic != p.topic {
			request.Topics = append(request.Topics,
				kmsg.FetchRequestTopic{Topic: p.key.topic, TopicID: p.topic.sourceID})
		}
		requested := kmsg.NewFetchRequestTopicPartition()
		requested.Partition, requested.FetchOffset = p.key.number, p.fetchOffset()
		// A new leader may have truncated the log. It rejects the old epoch, and the partition then
		// compares its tail again.
		requested.CurrentLeaderEpoch, requested.PartitionMaxBytes = p.leader.fencingEpoch(), int32(share)
		t := &request.Topics[len(request.Topics)-1]
		t.Partitions = append(t.Partitions, requested)
	}
	return request
}

// fetch sends one request and starts to copy what it returns. Every claim ends in a release.
func (f *fetcher) fetch(ctx context.Context, claimed []*partition, request *kmsg.FetchRequest) {
	parts, failure := f.send(ctx, request)
	if failure != nil {
		f.repositionAll()
	}
	var copying atomic.Int64
	copying.Store(1)
	copied := make(chan struct{})
	done := func() {
		if copying.Add(-1) == 0 {
			close(copied)
		}
	}
	for _, p := range claimed {
		part := parts[p.key]
		switch {
		case part == nil:
			f.release(ctx, p, failure) // a throttled response omits partitions without an error
		case part.ErrorCode == 0 && len(part.RecordBatches) == 0 && p.tail == nil && f.trimOffset(p, part) <= p.trimmed:
			p.failures = 0
			f.release(ctx, p, nil)
		default:
			copying.Add(1)
			f.startCopy(ctx, p, *part, done)
		}
	}
	done()
	select {
	case <-copied:
	case <-time.After(busyWait):
	}
}

// repositionAll makes all partitions compare their tails again, because the broker may have restarted
// and lost messages. That includes the partitions that were left out of the failed fetch.
func (f *fetcher) repositionAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.partitions {
		p.positioned = false
	}
}

// startCopy copies a partition's part in the background. It clones the batches, so that a slow
// partition does not keep the whole response in memory.
func (f *fetcher) startCopy(ctx context.Context, p *partition, part kmsg.FetchResponseTopicPartition, done func()) {
	part.RecordBatches = bytes.Clone(part.RecordBatches)
	size := int64(len(part.RecordBatches))
	f.buffered.Add(size)
	if size > 0 {
		f.mu.Lock()
		f.served++
		p.served = f.served
		f.mu.Unlock()
	}
	f.goroutines.Go(func() {
		f.writers <- struct{}{}
		err := f.copy(ctx, p, &part)
		<-f.writers
		f.buffered.Add(-size)
		f.release(ctx, p, err)
		done()
	})
}

// send returns the parts of the response by partition.
func (f *fetcher) send(ctx context.Context,
	request *kmsg.FetchRequest) (map[partitionKey]*kmsg.FetchResponseTopicPartition, error) {
	ctx, cancel := context.WithTimeout(ctx, f.options.Timeout+idleWait)
	defer cancel()
	response, err := f.source.fetch(ctx, f.broker, request)
	if err != nil {
		return nil, fmt.Errorf("cannot fetch from broker %d of the source: %w", f.broker, err)
	}
	names := map[pulsemq.TopicID]string{} // newer responses have only IDs
	for _, t := range request.Topics {
		names[t.TopicID] = t.Topic
	}
	parts := map[partitionKey]*kmsg.FetchResponseTopicPartition{}
	for _, t := range response.Topics {
		name := cmp.Or(t.Topic, names[t.TopicID])
		for i := range t.Partitions {
			parts[partitionKey{name, t.Partitions[i].Partition}] = &t.Partitions[i]
		}
	}
	return parts, nil
}
