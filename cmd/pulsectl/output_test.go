package main

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/report"
)

func TestTableEscapesEveryCell(t *testing.T) {
	for text, want := range map[string]string{
		"\x1b[2J\nFORGED":  `\x1b[2J\nFORGED`,
		"\u009b2J":         `\u009b2J`,
		"\x9b\xff":         `\x9b\xff`,
		"a\tb\r\x7f\u202e": `a\tb\r\x7f\u202e`,
		`größe "1" \ 日本`:   `größe "1" \ 日本`,
	} {
		var out strings.Builder
		if err := (&session{out: &out}).table([]string{text}, [][]string{{text}}); err != nil {
			t.Fatal(err)
		}
		if want := want + "\n" + want + "\n"; out.String() != want {
			t.Errorf("%q is printed as %q, want %q", text, &out, want)
		}
	}
}

func TestQueueDescribeEscapesFailureReasons(t *testing.T) {
	var out strings.Builder
	err := (&session{out: &out}).queueTables([]queuePartition{{
		Blockers: []queueBlocker{{Reason: "\x1b[2J\nFORGED"}}}})
	if want := `\x1b[2J\nFORGED`; err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("got %q (%v), want it to contain %q", &out, err, want)
	}
}

func TestHealthDoesNotContradictADiskAlert(t *testing.T) {
	got := diskLines([]report.Broker{
		{Node: 1, DiskFreeBytes: 1 << 30, DiskNoForecast: "too early"},
		{Node: 2, DiskFreeBytes: 1 << 30, DiskNoForecast: "too early"},
	}, []alert.Finding{{Alert: "DiskFillsUp", Subject: "1"}})
	want := "Disk of node 1: 1 GiB free.\nDisk of node 2: 1 GiB free; no forecast: too early.\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestJSONOutputEscapesC1Controls(t *testing.T) {
	var out strings.Builder
	lines := newJSONLines(&out)
	if lines.print("\u009b") != nil || lines.flush() != nil {
		t.Fatal("cannot write to a buffer")
	}
	got := out.String() + string(appendJSONText(nil, "\u009b"))
	if want := `"\u009b"` + "\n" + `"\u009b"`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
