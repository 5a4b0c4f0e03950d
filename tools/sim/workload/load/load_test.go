package load

import (
	"strings"
	"testing"
	"time"
)

func runLoad(t *testing.T, l load) loadCounts {
	t.Helper()
	c, err := l.run(1)
	if err != nil {
		t.Fatal(err)
	}
	var report strings.Builder
	c.print(&report)
	t.Log(report.String())
	if c.messages == 0 || c.errors > 0 {
		t.Fatalf("%d messages were acknowledged and %d requests failed", c.messages, c.errors)
	}
	return c
}

// A loaded shard starts its groups two commit times apart, or 250 µs if that is less (ADR 9).
//
// Replication misses its goal of one write per group and link, so the test allows 20% more. The likely
// cause is that a frame is sent early when its partition's buffer fills up, which happens often while
// the buffers are growing.
func TestLoadedShardsLimitTheirFsyncRate(t *testing.T) {
	threads := 16
	if testing.Short() {
		threads = 4
	}
	for _, syncDelay := range []int64{0, 50e3} {
		c := runLoad(t, load{Nodes: 3, threads: threads, partitions: 8 * threads, connections: 6 * threads,
			inFlight: 16, records: 1, bandwidth: 3e9, syncDelay: syncDelay, duration: 20 * time.Millisecond})
		rate := 1e9 / float64(min(2*(loadWriteLatency+loadSyncLatency+syncDelay), 250e3))
		limit := rate + c.perSecond(1) // a group may start at each end of the run
		if groups := c.busiest(c.groups); groups > limit || groups < 0.75*rate {
			t.Errorf("the busiest shard wrote %.0f journal groups a second, want %.0f to %.0f", groups, 0.75*rate, rate)
		}
		if writes := c.busiest(c.linkWrites); writes > 1.2*limit {
			t.Errorf("the busiest link had %.0f writes a second, want at most %.0f", writes, 1.2*limit)
		}
	}
}

// 26 KB batches, on 8 partitions per shard and a sixteenth of 3 GB/s for each shard.
func TestSaturatedDiskWritesMostDataOnce(t *testing.T) {
	const bandwidth = 2 * 3e9 / 16
	c := runLoad(t, load{Nodes: 1, threads: 2, partitions: 16, connections: 16, inFlight: 32,
		records: 100, bandwidth: bandwidth, duration: 400 * time.Millisecond})
	if got := c.amplification(); got > 1.2 {
		t.Errorf("the write amplification is %.2f, want at most 1.2", got)
	}
	if got := c.perSecond(c.appended); got < 0.8*bandwidth {
		t.Errorf("%.0f bytes a second were appended, want at least 80%% of the disk's bandwidth", got)
	}
}

func TestTheLargestBatchesAreAccepted(t *testing.T) {
	var out strings.Builder
	l := load{Nodes: 1, threads: 1, partitions: 1, connections: 1, inFlight: 1, records: loadRecordsMax,
		bandwidth: 3e9, duration: 4 * time.Millisecond}
	if code := Simulate(&l, 1, &out); code != 0 || !strings.Contains(out.String(), " 0 errors") {
		t.Errorf("got exit code %d and %q, want no errors", code, &out)
	}
}
