package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Whoever waits for messages hears at once that the broker has gone.
func TestConsumeReportsAnUnreachableBroker(t *testing.T) {
	for _, args := range [][]string{{"--follow"}, {"-g", "stream"}, {"-g", "queue", "--queue"}} {
		b := processtest.Start(t)
		brokers := []string{"--brokers", b.Address}
		b.Ctl.Run("topic create t")
		b.Ctl.Run("produce t", "one")
		ctx, cancel := context.WithCancel(t.Context())
		out, printed := io.Pipe()
		said, reported := io.Pipe()
		go func() {
			execute(ctx, streams{strings.NewReader(""), printed, reported},
				append(append(brokers, "consume", "t"), args...))
			reported.Close()
		}()
		if line, err := bufio.NewReader(out).ReadString('\n'); line != "one\n" {
			t.Fatalf("%q prints %q (%v)", args, line, err)
		}
		address := b.Address
		b.Crash()
		problems := bufio.NewReader(said)
		line, err := problems.ReadString('\n')
		// The kernel closes a killed process's sockets one by one. A client that reconnects before
		// the listener has been closed is reset, and one that reconnects later is rejected.
		prefix := "pulsectl: cannot connect to " + address
		rejected, reset := prefix+" (connection refused); retrying\n",
			prefix+" (connection reset by peer); retrying\n"
		if line != rejected && line != reset {
			t.Errorf("%q says %q (%v), want %q or %q", args, line, err, rejected, reset)
		}
		// it tries to leave its group for as long as --timeout says, which is not waited for
		cancel()
		go io.Copy(io.Discard, problems)
	}
}

func TestOutage(t *testing.T) {
	var said bytes.Buffer
	s := &session{err: newConsole(&said), brokers: "a:1,b:1", timeout: time.Second}
	o := &outage{session: s, gone: map[string]bool{}}
	rejected := errors.New("refused")
	for _, c := range []struct {
		address string
		err     error
		says    string
	}{
		{"a:1", rejected, ""}, // the other may answer
		{"a:1", rejected, ""},
		{"b:1", rejected, "pulsectl: cannot connect to b:1 (refused); retrying\n"},
		{"b:1", rejected, ""},
		{"b:1", nil, "pulsectl: b:1 is reachable again\n"},
		{"a:1", rejected, ""}, // a leader watch tries it, and moves on
		{"c:1", nil, ""},
		{"a:1", rejected, ""},
		{"a:1", rejected, "pulsectl: cannot connect to a:1 (refused); retrying\n"},
		{"a:1", nil, "pulsectl: a:1 is reachable again\n"},
		{"a:1", nil, ""},
	} {
		said.Reset()
		o.note(c.address, c.err)
		if said.String() != c.says {
			t.Errorf("%s, %v: says %q, want %q", c.address, c.err, said.String(), c.says)
		}
	}
	said.Reset()
	o.silent()
	if !strings.Contains(said.String(), "has not responded yet") {
		t.Errorf("a silent broker: says %q", said.String())
	}
}
