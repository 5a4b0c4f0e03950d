package table

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Every row is documented and has a threshold, and every threshold belongs to a row.
func TestRowsHaveDocsAndThresholds(t *testing.T) {
	text, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range thresholds {
		if !slices.Contains(RowNames(), f.row) {
			t.Errorf("a threshold names the unknown row %s", f.row)
		}
	}
	for _, row := range RowNames() {
		if !slices.ContainsFunc(thresholds, func(f threshold) bool { return f.row == row }) {
			t.Errorf("row %s has no threshold", row)
		}
		if !strings.Contains(string(text), "`"+row+"`") {
			t.Errorf("bench/README.md says nothing of row %s", row)
		}
	}
}

func TestRestartHasPartitionsWithLargeActiveSegments(t *testing.T) {
	topics := restartTopics(2000, 20<<30)
	large, small := topics[0], topics[1]
	if large.partitions+small.partitions != 2000 || large.bytes+small.bytes != 20<<30 ||
		large.bytes/int64(large.partitions) < 64<<20 {
		t.Errorf("%+v", topics)
	}
	for partitions := 1; partitions < 4; partitions++ {
		sum := 0
		for _, topic := range restartTopics(partitions, 1<<20) {
			if sum += topic.partitions; topic.bytes < 1 || topic.partitions < 1 {
				t.Errorf("%+v", topic)
			}
		}
		if sum != partitions {
			t.Errorf("%d partitions are %d", partitions, sum)
		}
	}
}
