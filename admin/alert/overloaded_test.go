package alert

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/report"
)

func TestOverloadedNamesTheConnectionsThatHoldMemory(t *testing.T) {
	status := report.Status{Broker: report.Broker{Node: 2}, Signals: report.Signals{overloaded.signal(): {"": 7}},
		Holders: []report.Connection{{ID: "2.0.7.1", Name: "replay", Address: "10.0.0.9:4711", BytesWaiting: 8 << 20}}}
	findings := Judge([]report.Status{{Broker: report.Broker{Node: 1}}, status})
	if want := `2.0.7.1 ("replay" at 10.0.0.9:4711, 8`; len(findings) != 1 || !strings.Contains(findings[0].Detail, want) {
		t.Errorf("got %+v, want one alert that contains %s", findings, want)
	}
}
