package main

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Dead records are told with their reason, and taken out one by one or all; a broker that is killed
// forgets neither.
func TestQueueDiscard(t *testing.T) {
	b := processtest.Start(t)
	restart := func() { b.Crash(); b.Start() }
	b.Ctl.Run("topic create t")
	b.Ctl.Run("produce t", "a\nb\nc\nd\n")
	client := b.Connect()
	queue, err := client.NewQueueConsumer("g", pulsemq.QueueTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	for range 4 {
		m, err := queue.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if m.Offset == 3 {
			m.Ack()
		} else if err := m.Reject("no route to " + string(m.Value)).Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(queue.Close(context.Background()), client.Close()); err != nil {
		t.Fatal(err)
	}
	check := func(wants []string, args ...string) {
		t.Helper()
		got := b.Ctl.Run(strings.Join(args, " "))
		for _, want := range wants {
			if !strings.Contains(got, want) {
				t.Errorf("%q says\n%swant %s", args, got, want)
			}
		}
	}
	restart()
	check([]string{`"low":0,"high":4,"end":4,"available":0,"leased":0,"delayed":0,"dying":0,"dead":3,"window":0,`,
		`{"offset":1,"attempt":1,"state":"dead","until_ms":-1,"reason":"no route to b"}`,
		`{"base":2,"next":3,"attempt":1,"reason":"no route to c"}`}, "queue", "describe", "g", "-o", "json")
	check([]string{"no route to c", "3  "}, "group", "describe", "g")
	check([]string{"3 dead messages\nnothing was changed; add --execute"}, "queue", "discard", "g",
		"--topic", "t")
	check([]string{`"dead":3,"executed":false}`}, "queue", "discard", "g", "--topic", "t", "-o",
		"json")
	for _, offset := range []string{"3", "3 --execute", "4"} { // acknowledged, and not there yet
		b.Ctl.Expect("queue discard g --topic t -p 0 --offset "+offset, "1 is not dead")
	}
	check([]string{`"dead":1,"executed":true}`}, "queue", "discard", "g", "--topic", "t", "-p", "0",
		"--offset", "1", "--execute", "-o", "json")
	check([]string{`"dead":2,"window":0,`}, "queue", "describe", "g", "-o", "json")
	check([]string{"requeued 1 message\n"}, "queue", "requeue", "g", "--topic", "t", "-p", "0", "--offset", "2", "--execute")
	check([]string{"c\n"}, "consume", "t", "-g", "g", "--queue", "-n", "1")
	check([]string{"partition 0: 1 dead message\ndiscarded 1 message\n"}, "queue", "discard", "g",
		"--topic", "t", "--execute")
	restart()
	check([]string{`"low":4,"high":4,"end":4,`, `"dead":0,"window":0,`}, "queue", "describe", "g",
		"-o", "json")
}

func TestQueueDescribeReportsAFullWindow(t *testing.T) {
	for available, full := range map[uint64]bool{0: true, 1: true, 10: false} {
		var out bytes.Buffer
		(&session{out: &out}).queueHolds([]queuePartition{{High: 10, HighWatermark: 11, Window: 10,
			WindowMax: 10, Available: available, KeyWaiting: 10 - available}})
		if strings.Contains(out.String(), "A window is full") != full {
			t.Errorf("with %d available it says %q", available, &out)
		}
	}
}
