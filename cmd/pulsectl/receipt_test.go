package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// When a line is rejected, what was stored and what the error names make the whole input.
func TestUnstoredLinesAreNamed(t *testing.T) {
	const lines, rejected = 30_000, 500
	b := processtest.Start(t)
	b.Ctl.Run("topic create t --partitions 3 --config max.message.bytes=1KiB")
	var in strings.Builder
	for i := 1; i <= lines; i++ {
		if i == rejected {
			in.WriteString(strings.Repeat("x", 2000))
		}
		fmt.Fprintln(&in, i)
	}
	r := b.Ctl.Try("produce t", in.String())
	named := regexp.MustCompile(`line 500: .*BATCH_TOO_LARGE.*; not stored: (?:line ([0-9, -]+))?(?: and )?(?:everything after line (\d+)|everything from line (\d+) on)?\n$`).FindStringSubmatch(r.Stderr)
	if r.Code != exitFailure || named == nil {
		t.Fatalf("exits with %d and says %q", r.Code, r.Stderr)
	}
	missing := map[int]bool{}
	for _, part := range strings.Split(named[1], ", ") {
		from, to, _ := strings.Cut(part, "-")
		first, _ := strconv.Atoi(from)
		last, err := strconv.Atoi(to)
		if err != nil {
			last = first
		}
		for i := first; i <= last; i++ {
			missing[i] = true
		}
	}
	rest := lines + 1
	if behind, err := strconv.Atoi(named[2]); err == nil {
		rest = behind + 1
	} else if from, err := strconv.Atoi(named[3]); err == nil {
		rest = from
	}
	for i := rest; i <= lines; i++ {
		missing[i] = true
	}
	out := b.Ctl.Run("consume t")
	stored := map[int]bool{}
	for line := range strings.Lines(out) {
		i, _ := strconv.Atoi(strings.TrimSpace(line))
		stored[i] = true
	}
	for i := 1; i <= lines; i++ {
		if stored[i] == missing[i] {
			t.Fatalf("line %d: stored %v, named as not stored %v", i, stored[i], missing[i])
		}
	}
}

func TestMissingLines(t *testing.T) {
	for want, p := range map[string]*receipts{
		"line 5": {ended: true, unstored: []lineRange{{5, 5}}, first: 9,
			last: 9},
		"line 5, 7-8 and everything after line 10": {unstored: []lineRange{{5, 5}, {7, 8}}, first: 9,
			last: 10},
		"line 5 and everything from line 7 on": {unstored: []lineRange{{5, 5}, {7, 9}}, first: 9,
			last: 10},
		"everything from line 1 on": {unstored: []lineRange{{1, 9}}, first: 9, last: 9},
		"everything after line 3":   {first: 3, last: 3},
	} {
		if got := p.missing(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// What the broker said last is the one reason of a message that was given up.
func TestRejectionExtractsTheBrokersError(t *testing.T) {
	full := pulsemq.ErrStorageFull.Errorf("the disk is full: nothing was stored")
	unsure := fmt.Errorf("%w of 30s: %w: %w", pulsemq.ErrDeliveryTimeout, pulsemq.ErrMaybeStored, full)
	for _, c := range []struct {
		err      error
		text     string
		rejected bool
	}{
		{fmt.Errorf("%w before it was acknowledged: it was never sent: %w", pulsemq.ErrClosed,
			full), full.Error(), true},
		{fmt.Errorf("%w of 30s: it was sent 2 times: %w",
			pulsemq.ErrDeliveryTimeout, full), full.Error(), true},
		{unsure, unsure.Error(), false},
		{fmt.Errorf("topic %q: %w", "t", full), `topic "t": ` + full.Error(), true},
		{pulsemq.ErrDeliveryTimeout, pulsemq.ErrDeliveryTimeout.Error(), false},
	} {
		if got, rejected := rejection(c.err); got.Error() != c.text || rejected != c.rejected {
			t.Errorf("%v becomes %v (%v)", c.err, got, rejected)
		}
	}
}

// An interrupt ends produce while it waits for more input, and what was read is stored.
func TestInterruptedProduceReportsItsProgress(t *testing.T) {
	b := processtest.Start(t)
	b.Ctl.Run("topic create t")
	ctx, interrupt := context.WithCancel(t.Context())
	in, typed := io.Pipe()
	printed, out := io.Pipe()
	var said bytes.Buffer
	code := make(chan int, 1)
	go func() {
		code <- execute(ctx, streams{in, out, &said},
			[]string{"--brokers", b.Address, "produce", "t", "-o", "json"})
	}()
	fmt.Fprint(typed, "one\ntwo\n")
	receipts := bufio.NewReader(printed)
	for range 2 {
		if line, err := receipts.ReadString('\n'); !strings.Contains(line, `"offset"`) {
			t.Fatalf("prints %q (%v)", line, err)
		}
	}
	interrupt()
	if n := <-code; n != exitFailure ||
		said.String() != "pulsectl: interrupted; not stored: everything after line 2\n" {
		t.Errorf("exits with %d and says %q", n, said.String())
	}
}
