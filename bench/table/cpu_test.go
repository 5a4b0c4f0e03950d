package table

import (
	"maps"
	"testing"

	"github.com/pulsemq/pulsemq/bench/report"
)

func TestBrokerCPU(t *testing.T) {
	for name, c := range map[string]struct {
		usage report.Usage
		want  map[string]float64
	}{
		"named threads": {
			report.Usage{BrokerCPUSeconds: 4, BrokerThreadSeconds: map[string]float64{"shard-0": 0.5,
				"shard-1": 1.5, "reactor-0": 1, "pulsemq": 0.25, "iou-wrk-17": 0.25}},
			map[string]float64{figureCPUPerMessage: 4, "shard threads": 1,
				"busiest shard thread": 0.75, "reactor threads": 0.5, "other threads": 0.5}},
		"release 0.2": {
			report.Usage{BrokerCPUSeconds: 4, BrokerThreadSeconds: map[string]float64{"pulsemq": 4}},
			map[string]float64{figureCPUPerMessage: 4}},
		"unknown": {},
	} {
		var row report.Row
		brokerCPU(&row, []*report.Result{{Records: 1e6, Seconds: 2, Usage: c.usage}})
		got := make(map[string]float64)
		for _, f := range row.Figures {
			got[f.What] = f.Median
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestReplicationShare(t *testing.T) {
	share := func(threads map[string]float64) (row report.Row) {
		replicationShare(&row, []*report.Result{{Records: 1e6,
			Usage: report.Usage{BrokerThreadSeconds: threads}}})
		return row
	}
	row := share(map[string]float64{"replication-0": 1, "replication-1": 3, "shard-0": 9})
	if len(row.Figures) != 2 || row.Figures[0].Median != 0.75 || row.Figures[1].Median != 3 {
		t.Errorf("want a share of 0.75 and 3 µs per message, got %+v", row)
	}
	if row := share(map[string]float64{"pulsemq": 1}); len(row.Figures) > 0 || len(row.Notes) == 0 {
		t.Errorf("want a note and no figures for unnamed threads, got %+v", row)
	}
}
