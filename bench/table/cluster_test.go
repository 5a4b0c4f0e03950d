package table

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/proto"
)

func TestRowStartsOverOnlyAfterALeaderChange(t *testing.T) {
	moved := fmt.Errorf("partition 0: %w", &proto.Error{Code: proto.CodeNotLeader})
	lost := errors.New("10 lost")
	for _, results := range [][]error{{nil}, {lost}, {moved, nil}, {moved, lost},
		{moved, moved, moved}} {
		var row report.Row
		attempts := 0
		err := withStableLeaders(func(_ context.Context, _ *Table, row *report.Row) error {
			row.Commands = append(row.Commands, "command")
			attempts++
			return results[attempts-1]
		})(t.Context(), &Table{Bench: Bench{Log: io.Discard}}, &row)
		if attempts != len(results) || err != results[attempts-1] || len(row.Commands) != 1 ||
			(len(row.Notes) > 0) != (attempts > 1) {
			t.Errorf("%v: %d attempts ended with %v and the row %+v", results, attempts, err, row)
		}
	}
}
