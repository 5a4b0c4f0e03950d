package window

import (
	"fmt"
	"slices"
	"testing"
)

// A change can reach a full history if the partition's leader could not be asked first.
func TestAFullHistoryOfFiltersDropsNoJob(t *testing.T) {
	var list Filters
	for i := range int64(50) {
		list = list.Change(fmt.Sprint("key=", i), 0, 10, 100+i)
	}
	for i := range int64(50) {
		selects := func(f Filter) bool { return f.Until > 100+i && (f.Text == "" || f.Text == fmt.Sprint("key=", i)) }
		if len(list) > FiltersMax || !slices.ContainsFunc(list, selects) {
			t.Fatalf("the history %v is too long, or has dropped the jobs of filter %d", list, i)
		}
	}
}
