package api

import (
	"encoding/json"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestAGroupHasNoTotalLagIfAPartitionIsUnknown(t *testing.T) {
	known := pulsemq.GroupOffset{Topic: "t", Committed: 2, HighWatermark: 5}
	failed := pulsemq.GroupOffset{Topic: "t", Partition: 1, HighWatermark: -1, Err: pulsemq.ErrPartitionUnavailable}
	for name, c := range map[string]struct {
		offsets []pulsemq.GroupOffset
		skipped error
		want    string
	}{
		"all are known":    {[]pulsemq.GroupOffset{known, known}, nil, `"lag":6,"members"`},
		"there are none":   {nil, nil, `"lag":0,"members"`},
		"one has an error": {[]pulsemq.GroupOffset{known, failed}, nil, `partition 1 is unknown`},
		"one was left out": {[]pulsemq.GroupOffset{known}, pulsemq.ErrPartial, `"missing":"the result is incomplete"`},
	} {
		g := Group{Queue: &Queue{Unfinished: new(int64)}}
		g.setOffsets(c.offsets)
		g.noteMissing(c.skipped)
		body, err := json.Marshal(g)
		if complete := g.Missing == ""; err != nil || !strings.Contains(string(body), c.want) ||
			complete != (g.Lag != nil) || complete != (g.Queue.Unfinished != nil) {
			t.Errorf("%s: got %s (%v), want %s, and totals only if nothing is missing", name, body, err, c.want)
		}
	}
}
