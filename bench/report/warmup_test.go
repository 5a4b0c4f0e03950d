package report

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
)

// printed returns the output of write, with single spaces between its words.
func printed(t *testing.T, write func(io.Writer) error) string {
	t.Helper()
	var b strings.Builder
	if err := write(&b); err != nil {
		t.Fatal(err)
	}
	return strings.Join(strings.Fields(b.String()), " ")
}

func TestWarmupOnlyAddsLinesToAStoredComparison(t *testing.T) {
	var c Comparison
	if err := json.Unmarshal([]byte(`{"runs": 1, "rows": [{"name": "million",
		"figures": [{"what": "p99", "unit": "ms", "values": [6], "median": 6}]}]}`), &c); err != nil {
		t.Fatal(err)
	}
	markdown := func(w io.Writer) error { return c.WriteMarkdown(w) }
	table, page := printed(t, c.WriteTable), printed(t, markdown)
	if all := table + page + printed(t, c.WriteJSON); strings.Contains(all, "warmup") {
		t.Errorf("a result without a warmup mentions one: %s", all)
	}
	c.Row("million").RecordWarmup("", 900, &Latency{P50: 20, P99: 240})
	table += " warmup: rate 900 records/s warmup: p50 20.00 ms warmup: p99 240.0 ms"
	if got := printed(t, c.WriteTable); got != table {
		t.Errorf("got %q, want %q", got, table)
	}
	page += " | | warmup: rate | 900 records/s | |"
	if got := printed(t, markdown); !strings.HasPrefix(got, page) {
		t.Errorf("got %q, want it to start with %q", got, page)
	}
}

func TestWarmupOnlyAddsLinesToAStoredLadder(t *testing.T) {
	var l Ladder
	if err := json.Unmarshal([]byte(`{"steps": [{"offered": 1000, "seconds": 1,
		"broker": {"records": 1000, "seconds": 1, "latency_ms": {"p99": 6}}}]}`), &l); err != nil {
		t.Fatal(err)
	}
	want := printed(t, l.WriteTable) +
		" broker warmup 0.000 0.000 240.0 0.000 0.000 0.00 0.00 achieved 900 records/s" +
		" no-op warmup 0.00 0.00 achieved 0 records/s"
	l.Steps[0].BrokerWarmup = &Result{RecordsPerSecond: 900, Latency: &Latency{P99: 240}}
	l.Steps[0].NoOpWarmup = new(Result)
	if got := printed(t, l.WriteTable); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
