package pulsemq_test

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/clients/go/pulsemqtest"
)

func TestEventsOfEverySDK(t *testing.T) {
	data, err := os.ReadFile("../conformance/events.json")
	if err != nil {
		t.Fatal(err)
	}
	var events map[string]map[string]string
	if err := json.Unmarshal(data, &events); err != nil {
		t.Fatal(err)
	}
	type event struct {
		Type   string      `json:"type,omitzero"`
		Order  string      `json:"order,omitzero"`
		Reason string      `json:"reason,omitzero"`
		Total  json.Number `json:"total,omitzero"`
		At     time.Time   `json:"at,omitzero"`
		ID     int64       `json:"id,omitzero"`
	}
	const text = "Zoë \"7\"\n😀"
	for name, want := range map[string]event{
		"union":   {Type: "refunded", Order: "o-7", Reason: text},
		"decimal": {Total: "12345678901234567.89"},
		"time":    {At: time.Date(2026, 1, 2, 3, 4, 5, 678e6, time.UTC)},
		"integer": {ID: 1<<53 + 1},
	} {
		checkWrittenEvent(t, want, events[name]["go"])
		for sdk, written := range events[name] {
			got, err := pulsemq.JSON[event]{}.Deserialize([]byte(written))
			if got.At = got.At.UTC(); err != nil || got != want {
				t.Errorf("%s from %s: got %+v, %v, want %+v", name, sdk, got, err, want)
			}
		}
	}
	checkWrittenEvent(t, text, events["string"]["go"])
	for sdk, written := range events["string"] {
		got, err := pulsemq.JSON[string]{}.Deserialize([]byte(written))
		if plain := written == text; plain != (err != nil) || !plain && got != text {
			t.Errorf("string from %s: got %q, %v, want the text, or an error if it is not JSON", sdk, got, err)
		}
	}
}

func checkWrittenEvent[T any](t *testing.T, value T, want string) {
	t.Helper()
	var recorder pulsemqtest.Recorder
	producer := pulsemq.NewTypedProducer(&recorder, "events", pulsemq.JSON[T]{})
	if _, err := producer.Send(t.Context(), value); err != nil {
		t.Fatal(err)
	}
	if sent := recorder.Messages()[0]; string(sent.Value) != want || len(sent.Headers) > 0 {
		t.Errorf("sent %s with %v, want %s without headers", sent.Value, sent.Headers, want)
	}
}
