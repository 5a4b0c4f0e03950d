package main

import (
	"io"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

func TestFixedRateThroughFranzGo(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("CPU time is measured on Linux only")
	}
	programs := filepath.Dir(processtest.Broker(t))
	s, err := startForKafka(t.Context(), programs, t.TempDir(), process.Small...)
	if err != nil {
		t.Fatal(err)
	}
	defer s.kill()
	o := kafkaRateOptions{kafkaOptions{runs: 2}, 100 * time.Millisecond, 100 * time.Millisecond}
	table := &kafkaTable{log: io.Discard, sides: 1}
	if err := o.compare(t.Context(), fixedRate{1000, 7}, []*server{s}, table); err != nil {
		t.Fatal(err)
	}
	p99 := table.rows[2].values[sideOurs]
	if len(p99) != 2 || p99[0] <= 0 ||
		!strings.Contains(table.String(), "| 1000/s on 7 partitions, end-to-end p99 in ms |") {
		t.Errorf("want a p99 for each of two runs, got %v in\n%s", p99, table)
	}
}
