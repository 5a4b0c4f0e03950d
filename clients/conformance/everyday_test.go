package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/clients/conformance/everyday"
	"github.com/pulsemq/pulsemq/clients/conformance/goadapter"
	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestEverydayApplications(t *testing.T) {
	processtest.Broker(t)
	for _, sdk := range []string{"go", referenceClient} {
		t.Run(sdk, func(t *testing.T) {
			if err := runEveryday(sdk, nil, "sample", ""); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// faultyAdapter makes the Go client behave like an SDK with a fault.
type faultyAdapter struct {
	goadapter.Adapter
	fault  string
	polled line.Messages
}

func (a *faultyAdapter) Call(object, verb string, f line.Fields) line.Fields {
	switch verb + " " + a.fault {
	case "poll returns one message":
		verb, f["count"] = "take", "1"
	case "poll skips a message":
		a.Adapter.Call(object, "poll", nil)
	case "commit does nothing":
		return nil
	case "group ignores its buffer":
		delete(f, "buffer_bytes")
	case "pause discards messages":
		last := a.polled.Runs[len(a.polled.Runs)-1]
		verb, f["offset"] = "seek", fmt.Sprint(last.Base+last.Count)
	}
	response := a.Adapter.Call(object, verb, f)
	if verb == "poll" {
		a.polled, _ = response.Messages()
	}
	return response
}

func TestEverydayApplicationsFindFaults(t *testing.T) {
	processtest.Broker(t)
	k, err := newKit()
	if err != nil {
		t.Fatal(err)
	}
	defer k.close()
	for _, c := range []struct{ fault, name, want string }{
		{"skips a message", "backpressure/large-1", "from offset 0"},
		{"returns one message", "backpressure/single-1", "a poll returned 1.0 messages"},
		{"does nothing", "backpressure/single-64", "stay 3200 offsets before the end"},
		{"ignores its buffer", "slow-handler/batched-64", "the stalled consumer retains"},
		{"discards messages", "backpressure/batched-1", "downloaded"},
	} {
		var out strings.Builder
		target := everyday.Target{Call: (&faultyAdapter{fault: c.fault}).Call, Broker: k.shared.address()}
		err := everyday.Run(target, false, regexp.MustCompile(c.name), &out)
		if err == nil || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: got %q, want a failure with %q", c.fault, out.String(), c.want)
		}
	}
}
