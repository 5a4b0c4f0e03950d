package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/thread"
)

// gatedOutput calls wait before each write.
type gatedOutput struct {
	written bytes.Buffer
	wait    func()
}

func (o *gatedOutput) Write(b []byte) (int, error) {
	o.wait()
	return o.written.Write(b)
}

func TestBlockedLogDropsAndCountsLines(t *testing.T) {
	const sent = 3 * logQueueBytesMax / 1000
	release := make(chan struct{})
	out := &gatedOutput{wait: func() { <-release }}
	log := newQueuedLogger(out, &core.Config{Log: core.LogConfig{Format: core.LogJSON}})
	for i := range sent {
		log.Info(strings.Repeat("x", 1000), "number", i)
	}
	queue := queueOf(log)
	queue.flush(time.Millisecond) // an exit doesn't hang either
	close(release)
	queue.flush(time.Minute)
	log.Info("after", "number", sent)
	queue.flush(time.Minute)

	next, reported := 0, 0
	for text := range bytes.Lines(out.written.Bytes()) {
		var line struct{ Number, Lines int }
		if err := json.Unmarshal(text, &line); err != nil || line.Lines == 0 && line.Number != next {
			t.Fatalf("got line %d (%v), want line %d", line.Number, err, next)
		}
		next, reported = next+max(line.Lines, 1), reported+line.Lines
	}
	if counted := int(queue.dropped.Load()); next != sent+1 || reported < sent/3 || reported != counted {
		t.Errorf("the log accounts for %d of %d lines, and reports %d of %d drops", next, sent+1, reported, counted)
	}
}

func TestLastLinesReachASlowLogBeforeTheExit(t *testing.T) {
	out := &gatedOutput{wait: func() { time.Sleep(5 * time.Millisecond) }}
	command := newCommand(func(_ context.Context, _ core.Config, log *slog.Logger) error {
		if queueOf(log).out != out {
			t.Error("the broker's log has no queue")
		}
		return errors.New("the last words")
	})
	command.SetErr(out)
	if execute(command, []string{}); !strings.Contains(out.written.String(), "the last words") {
		t.Errorf("the log lacks the reason for the exit: %q", &out.written)
	}
}

func TestQueuedLinesAreWrittenBeforeAPanicEndsTheProcess(t *testing.T) {
	out := &gatedOutput{wait: func() { time.Sleep(5 * time.Millisecond) }}
	command := newCommand(func(_ context.Context, _ core.Config, log *slog.Logger) error {
		defer func() {
			if cause := recover(); cause != "a bug" || !strings.Contains(out.written.String(), "the last words") {
				t.Errorf("got the panic %v and the log %q, want the original panic and the last line", cause, &out.written)
			}
		}()
		defer thread.ReportPanic()
		log.Error("the last words")
		panic("a bug")
	})
	command.SetErr(out)
	if execute(command, []string{}); out.written.Len() == 0 {
		t.Error("the broker did not run")
	}
}
