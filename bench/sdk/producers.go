package sdk

import (
	"context"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/payload"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// ProducersSpec configures a set of producers.
type ProducersSpec struct {
	Brokers      string
	Topic        string
	Run          payload.Run
	Producers    int
	RecordBytes  int
	Compression  pulsemq.Compression
	BatchRecords int // 0 uses the SDK's default
	InFlight     int // batches per partition; 0 uses the SDK's default
	Rate         float64
	Duration     time.Duration // 0: until Records are stored
	Records      int64         // 0: for Duration
	Ledger       *ledger.Ledger
	Clock        load.Clock
}

// Producers is a set of producers, each with its own client.
type Producers struct {
	spec      ProducersSpec
	producers []*producer
	start     int64
}

// OpenProducers connects the producers.
func OpenProducers(ctx context.Context, spec ProducersSpec) (*Producers, error) {
	p := &Producers{spec: spec}
	var budget *load.Budget
	if spec.Records > 0 {
		budget = load.NewBudget(spec.Records)
	}
	for i := range spec.Producers {
		one, err := connectProducer(ctx, spec, i, budget)
		if err != nil {
			p.Close()
			return nil, err
		}
		p.producers = append(p.producers, one)
	}
	return p, nil
}

// Run sends until the time or the records end, or one producer fails.
func (p *Producers) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p.start = p.spec.Clock()
	pace := load.NewPace(p.start, p.spec.Duration, p.spec.Rate, 1, p.spec.Producers)
	var running sync.WaitGroup
	for _, one := range p.producers {
		running.Go(func() {
			if err := one.run(ctx, pace); err != nil {
				cancel(err)
			}
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

// Start is when the first record was due.
func (p *Producers) Start() int64 { return p.start }

// Tallies returns each producer's statistics.
func (p *Producers) Tallies() []*load.Tally {
	var tallies []*load.Tally
	for _, one := range p.producers {
		tallies = append(tallies, one.tally)
	}
	return tallies
}

// Close closes the clients.
func (p *Producers) Close() {
	for _, one := range p.producers {
		one.client.Close()
	}
}
