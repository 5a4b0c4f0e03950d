package admin

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/shard"
)

func TestRemoteSeriesAreSummedByTopicAndBounded(t *testing.T) {
	const second = int64(time.Second)
	partitions := []shard.RemoteStats{
		{Topic: "b", RemoteBytes: 1, UnprotectedNanos: 5 * second, BlockedBy: "young"},
		{Topic: "a", RemoteBytes: 10, UnprotectedNanos: 40 * second, OverdueNanos: 40 * second, BlockedBy: "old"},
		{Topic: "a", RemoteBytes: 20, UnprotectedNanos: 7 * second},
	}
	for i := range topicSeriesMax {
		partitions = append(partitions, shard.RemoteStats{Topic: fmt.Sprintf("c%04d", i), RemoteBytes: 100})
	}
	p := newPage()
	p.beginSample()
	remoteTopics(p, partitions)
	for key, want := range map[history.Key]float64{
		seriesKey("topic_remote_bytes", "a"):               30,
		seriesKey("topic_remote_unprotected_seconds", "a"): 40,
		seriesKey("topic_remote_bytes", topicOthers):       200,
	} {
		if got := p.values[key]; got != want {
			t.Errorf("%v is %v, want %v", key, got, want)
		}
	}
	if want := map[string]string{"a": "old"}; !maps.Equal(p.blockers, want) {
		t.Errorf("the blockers are %v, want %v", p.blockers, want)
	}
}
