package sdk

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/load"
)

func TestProducerThatStartsAfterTheEndSendsOneRecord(t *testing.T) {
	echo, err := ceiling.StartEcho(ceiling.EchoSpec{Address: "127.0.0.1:0", Loops: 1, Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer echo.Close()
	for _, rate := range []float64{0, 10} {
		var now atomic.Int64 // it jumps past the end as soon as the run has read its start time
		p, err := OpenProducers(t.Context(), ProducersSpec{Brokers: echo.Address(), Topic: "t",
			Producers: 1, RecordBytes: 64, Rate: rate, Duration: time.Second,
			Ledger: ledger.New(ledger.Shape{Producers: 1, Partitions: 1, RecordsPerMark: 1}),
			Clock:  func() int64 { return now.Swap(int64(2 * time.Second)) }})
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		err = p.Run(t.Context())
		if sent := load.Merge(p.Tallies()).Records.Load(); err != nil || sent != 1 {
			t.Errorf("rate %v: %d records were sent, want 1: %v", rate, sent, err)
		}
	}
}
