package sdk

import (
	"bytes"
	"context"
	"sync"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/payload"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// ConsumersSpec configures a set of consumers, or the workers of a queue group.
type ConsumersSpec struct {
	Brokers string
	Topic   string
	// Group is the consumer group or queue group to join, starting at From. If it is empty,
	// partitions are assigned manually.
	Group     string
	Consumers int
	From      []int64 // by partition; its length is the partition count
	// To has the end offsets. Without them, the consumers follow the log until they are stopped, and
	// measure the end-to-end latency.
	To       []int64
	Rate     float64 // total records per second of consumers; 0 is unlimited
	Reuse    bool    // a consumer's next Poll reuses the records' memory
	Prefetch int     // messages leased to each worker at a time; 0 uses the SDK's default
	Account  load.Account
	Filler   []byte // the expected value after the mark; nil if unknown
	Clock    load.Clock
}

// members is what consumers and workers have in common. Each has its own client.
type members struct {
	spec    ConsumersSpec
	all     []*member
	records int64 // to read; 0 is unlimited
}

// member is a consumer or a worker.
type member struct {
	client  *pulsemq.Client
	close   func(context.Context) error // nil until it has joined
	tally   *load.Tally
	latency *hdrhistogram.Histogram // end to end
	foreign int64
}

func connect(ctx context.Context, brokers string) (*pulsemq.Client, error) {
	return link.Connect(ctx, brokers, pulsemq.ClientName("pulsebench"), pulsemq.ClientVersion(core.Version))
}

// open connects a number of members, and then lets them join. Joining only after all are connected
// avoids a rebalance for each one.
func (s *members) open(ctx context.Context, count int, join func(i int, m *member) error) (err error) {
	for p := range s.spec.To {
		s.records += max(s.spec.To[p]-s.spec.From[p], 0)
	}
	for i := 0; i < count && err == nil; i++ {
		m := &member{tally: load.NewTally(), latency: load.NewLatency()}
		if m.client, err = connect(ctx, s.spec.Brokers); err == nil {
			s.all = append(s.all, m)
		}
	}
	for i := 0; i < count && err == nil; i++ {
		err = join(i, s.all[i])
	}
	if err != nil {
		s.Close()
	}
	return err
}

// verify checks the value of one record.
func (s *members) verify(m *member, value []byte, at ledger.Position, now int64) {
	mark, ok := payload.ReadMark(value)
	if !ok {
		m.foreign++
		return
	}
	if mark.Index != 0 || !s.spec.Account.Find(mark, at) {
		return
	}
	if s.spec.Filler != nil && !bytes.Equal(value[payload.MarkBytes:], s.spec.Filler) {
		s.spec.Account.RecordCorruption(at, "the record's value differs from what was sent")
	}
	if s.spec.To == nil {
		load.Record(m.latency, now-mark.Sent)
	}
}

// Tally returns the combined statistics. A consumer's latency is the duration of Poll. A worker's is
// the time from receiving a message until its acknowledgment is on disk.
func (s *members) Tally() *load.Tally {
	sum := load.Merge(s.Tallies())
	sum.EndToEnd = load.NewLatency()
	for _, m := range s.all {
		sum.EndToEnd.Merge(m.latency)
	}
	return sum
}

// Tallies returns each member's statistics.
func (s *members) Tallies() (tallies []*load.Tally) {
	for _, m := range s.all {
		tallies = append(tallies, m.tally)
	}
	return tallies
}

// Foreign is the number of records that no run of this program sent.
func (s *members) Foreign() (n int64) {
	for _, m := range s.all {
		n += m.foreign
	}
	return n
}

// Close closes the members and their clients. They leave concurrently, as they would in a shutdown.
func (s *members) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeWait)
	defer cancel()
	var closing sync.WaitGroup
	for _, m := range s.all {
		closing.Go(func() {
			if m.close != nil {
				_ = m.close(ctx) // an error does not affect the result
			}
			m.client.Close()
		})
	}
	closing.Wait()
}
