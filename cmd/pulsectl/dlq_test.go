package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// scriptDeadLetter is a line of a script's file of dead letters.
type scriptDeadLetter struct {
	Partition  uint32
	Provenance *deadletter.Provenance
	Key        *string
	Value      *string
	Headers    map[string]string
}

// cmdDeadLetters writes dead letters as a broker does, one to each line of a file: clients reject the
// broker's headers.
func cmdDeadLetters(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) != 2 {
		ts.Fatalf("usage: letters TOPIC FILE")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	address := ts.Getenv(brokersEnv)
	client, err := pulsemq.Connect(ctx, address)
	ts.Check(err)
	defer client.Close()
	d, err := client.Admin().DescribeTopic(ctx, args[0])
	ts.Check(err)
	c, err := net.Dial("tcp", address)
	ts.Check(err)
	defer c.Close()
	ts.Check(c.SetDeadline(time.Now().Add(10 * time.Second)))
	_, err = c.Write(proto.AppendFrame(nil, 1,
		&proto.HelloRequest{Magic: proto.Magic, ClientName: "script"}))
	ts.Check(err)
	ts.Check(awaitResponse(c, 1, &proto.HelloResponse{}))
	id := uint64(1)
	for line := range strings.Lines(ts.ReadFile(args[1])) {
		var l scriptDeadLetter
		ts.Check(json.Unmarshal([]byte(line), &l))
		r := proto.Record{Timestamp: time.Now().UnixMilli()}
		for key, value := range l.Headers {
			r.Headers = append(r.Headers, proto.Header{Key: []byte(key), Value: []byte(value)})
		}
		if l.Provenance != nil {
			r.Headers = l.Provenance.AppendHeaders(nil, r.Headers)
		}
		if l.Key != nil {
			r.Key = []byte(*l.Key)
		}
		if l.Value != nil {
			r.Value = []byte(*l.Value)
		}
		var b proto.BatchBuilder
		ts.Check(b.Append(&r))
		batch, err := b.Build()
		ts.Check(err)
		id++
		_, err = c.Write(proto.AppendFrame(nil, id,
			&proto.ProduceRequest{TopicID: d.ID, Partition: l.Partition, LeaderEpoch: -1,
				Acks: proto.AcksDurable, Batch: batch}))
		ts.Check(err)
		ts.Check(awaitResponse(c, id, &proto.ProduceResponse{}))
	}
}

// awaitResponse reads frames up to the response to a request.
func awaitResponse(c net.Conn, id uint64, m interface{ Decode([]byte) error }) error {
	for {
		h, payload, err := link.ReadFrame(c)
		if err != nil {
			return err
		}
		if h.RequestID != id {
			continue
		}
		if h.Command == proto.CommandError {
			return fmt.Errorf("request %d is refused: %q", id, payload)
		}
		return m.Decode(payload)
	}
}

func TestFilters(t *testing.T) {
	for _, text := range []string{"reason", "=x", "colour=red", "header.=x", "Topic=t"} {
		if _, err := parseFilters([]string{text}); err == nil {
			t.Errorf("--filter %s is accepted", text)
		}
	}
	l := &operate.DeadLetter{Record: &pulsemq.Record{Key: []byte("k"),
		Headers: []pulsemq.Header{{Key: "a", Value: []byte("1")},
			{Key: "a", Value: []byte("2=3")}}},
		Provenance: deadletter.Provenance{Topic: "orders", Partition: 4, Group: "billing",
			Attempts: 5, Reason: "rejected", Text: "no: customer"}}
	for text, want := range map[string]bool{
		"topic=orders": true, "topic=order": false, "partition=4": true, "partition=04": false,
		"group=billing": true, "group=": false,
		"reason=rejected": true, "reason=rejected: no: customer": false, "attempts=5": true,
		"attempts=4": false,
		"key=k":      true, "key=": false, "header.a=1": true, "header.a=2=3": true,
		"header.a=3": false,
		"header.b=":  false,
	} {
		filters, err := parseFilters([]string{text})
		if err != nil {
			t.Fatal(err)
		}
		if got := operate.AllHold(filters, l); got != want {
			t.Errorf("--filter %s holds: %v", text, got)
		}
	}
	both, err := parseFilters([]string{"group=billing", "attempts=4"})
	if err != nil || operate.AllHold(both, l) || !operate.AllHold(nil, l) {
		t.Errorf("all must hold; %v", err)
	}
}

func TestCells(t *testing.T) {
	for in, want := range map[string]string{"plain": "plain", "": `""`, "-": `"-"`,
		"\x1b[31m": `"\x1b[31m"`, "a\nb": `"a\nb"`, "ü": "ü", "\xff": `"\xff"`,
		strings.Repeat("x", 61): strings.Repeat("x", 60) + "..."} {
		if got := cell([]byte(in)); got != want {
			t.Errorf("%q is shown as %s, want %s", in, got, want)
		}
	}
	if cell(nil) != "-" {
		t.Error("null is not shown as -")
	}
}
