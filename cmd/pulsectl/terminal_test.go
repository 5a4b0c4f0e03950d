package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
)

// The line of progress makes way for others, and is for terminals alone.
func TestProgressLineYieldsToOtherOutput(t *testing.T) {
	var out bytes.Buffer
	c := &console{out: &out, terminal: true}
	c.show("half")
	io.WriteString(c, "trouble\n")
	io.WriteString(c, "more\n")
	c.show("all")
	c.hide()
	c.hide()
	if want := lineErase + "half" + lineErase + "trouble\nmore\n" + lineErase + "all" +
		lineErase; out.String() != want {
		t.Errorf("writes %q, want %q", out.String(), want)
	}
	if newConsole(&out).terminal {
		t.Error("a buffer is taken for a terminal")
	}
}

func TestInterruptible(t *testing.T) {
	long := strings.Repeat("some text\n", interruptibleBytes/4)
	if got, err := io.ReadAll(newInterruptible(t.Context(), strings.NewReader(long))); err != nil ||
		string(got) != long {
		t.Errorf("%d bytes of %d come through: %v", len(got), len(long), err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	silent, _ := io.Pipe()
	in := newInterruptible(ctx, silent)
	cancel()
	if _, err := in.Read(make([]byte, 1)); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted read ends with %v", err)
	}
}
