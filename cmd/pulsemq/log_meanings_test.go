package main

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUnclearLogMessagesAreExplained(t *testing.T) {
	var out bytes.Buffer
	log := new(broker).keepEvents(slog.New(slog.NewJSONHandler(&out, nil))).With("shard", 3)
	log.Warn("recovered after an end that was not clean")
	log.Info("ready")
	explained, plain, _ := strings.Cut(out.String(), "\n")
	want := `"msg":"recovered after an end that was not clean","shard":3,"meaning":"recovered from a crash"}`
	if !strings.HasSuffix(explained, want) {
		t.Errorf("got %s, want it to end with %s", explained, want)
	}
	if strings.Contains(plain, "meaning") {
		t.Errorf("a clear message got an explanation: %s", plain)
	}
}

// A message that the manual does not list can be reworded, so it needs no explanation.
func TestOnlyDocumentedLogMessagesAreExplained(t *testing.T) {
	var manual strings.Builder
	for _, page := range []string{"log.md", "cluster.md", "recovery.md"} {
		text, err := os.ReadFile(filepath.Join("..", "..", "docs", "operations", page))
		if err != nil {
			t.Fatal(err)
		}
		manual.WriteString(strings.Join(strings.Fields(string(text)), " "))
	}
	for message := range meanings {
		if !strings.Contains(manual.String(), "`"+message+"`") {
			t.Errorf("the manual does not list %q", message)
		}
	}
}
