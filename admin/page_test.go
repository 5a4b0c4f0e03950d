package admin

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/admin/history"
)

func TestSamplesReuseSeriesNames(t *testing.T) {
	const series = 500
	p := newPage()
	topics := make([]string, series)
	rename := func(round int) {
		for i := range topics {
			topics[i] = fmt.Sprint("topic-", round, "-", i)
		}
	}
	sample := func() {
		p.beginSample()
		for _, topic := range topics {
			p.family("size", summary, "").add("_sum", 2, label{"topic", topic}, label{"kind", "a"})
		}
	}
	for round := range 20 {
		rename(round)
		if sample(); len(p.texts.known) > 6*series {
			t.Fatalf("round %d knows %d names of %d series", round, len(p.texts.known), series)
		}
	}
	if objects := testing.AllocsPerRun(20, sample); objects > series/5 {
		t.Errorf("a sample of %d series makes %v objects", series, objects)
	}
	key := history.Key{Metric: "size_sum", Subject: "topic-19-7/a"}
	if len(p.values) != series || p.values[key] != 2 {
		t.Errorf("%d values; %v is %v, want 2", len(p.values), key, p.values[key])
	}
}
