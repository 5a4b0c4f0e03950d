package intent

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Half of the offsets are markers, which is the worst case for a Kafka producer that only commits.
func TestMergedGapsKeepTheLagCloseAndNeverTooLow(t *testing.T) {
	const end = 200_000
	var gaps gapList
	for marker := core.Offset(1); marker < end; marker += 2 {
		gaps.add(gap{marker, marker + 1, 1})
	}
	if len(gaps) != gapsMax {
		t.Fatalf("the list has %d gaps, want %d", len(gaps), gapsMax)
	}
	for from := core.Offset(0); from < end; from += 2 {
		records := (end - from) / 2
		if lag := end - from - gaps.offsets(from, end); lag < records || lag > records+records/10 {
			t.Fatalf("the lag at offset %d is %d, want %d or up to 10%% more", from, lag, records)
		}
	}
}
