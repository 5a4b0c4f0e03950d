package main

import (
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A broker with little memory delays clients that respect their windows, but never rejects them.
func TestFullSpeedIsNotRejected(t *testing.T) {
	broker := processtest.Start(t, "producer.partition-max=2MiB")
	for _, level := range []string{"none", "batch", "sync"} {
		code, stdout, stderr := call(t, "produce", "--brokers", broker.Address, "--topic", level,
			"--durability", level, "--partitions", "1", "--connections", "8", "--in-flight", "64",
			"--record-size", "26KB", "--batch-records", "10", "--records", "5000", "--json", "-")
		if code != exitOK {
			t.Fatalf("%s: exit code %d: %s", level, code, stderr)
		}
		if o := resultOf(t, stdout); o.Errors != 0 || o.Records != 5000 {
			t.Errorf("%s: %d requests were refused, %d records stored", level, o.Errors, o.Records)
		}
	}
}
