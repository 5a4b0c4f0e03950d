package producer

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

func TestEncodingManyProducersGrowsTheBufferOnce(t *testing.T) {
	var table Table
	for id := range core.ProducerID(1000) {
		table.Append(port.BatchHeader{Producer: id, Span: 1}, 0, 1)
	}
	header := make([]byte, 0, 8)
	// With the race detector, slices.Grow allocates twice.
	if got := testing.AllocsPerRun(10, func() { table.AppendState(header) }); got > 2 {
		t.Errorf("the encoding allocated %v times, want at most 2", got)
	}
}
