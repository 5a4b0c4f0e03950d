package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o666); err != nil {
		t.Fatal(err)
	}
}

// copyDocuments copies the real documents, so that the tests also check their markers.
func copyDocuments(t *testing.T) (root string) {
	root = t.TempDir()
	for _, name := range []string{readme, performance} {
		write(t, filepath.Join(root, name), read(t, "../..", name))
	}
	return root
}

func TestPublishFillsTheBlocks(t *testing.T) {
	root := copyDocuments(t)
	if err := publish(root, "testdata"); err != nil {
		t.Fatal(err)
	}
	front, page := read(t, root, readme), read(t, root, performance)
	for _, want := range []string{"| Go SDK, one producer | 1,230,000 messages/s |",
		"| p50 0.2 ms, p99 0.2 ms |", "2 cores (Test CPU)"} {
		if !strings.Contains(front, want) {
			t.Errorf("%s lacks %q", readme, want)
		}
	}
	for _, want := range []string{"PulseMQ 1.0, Apache Kafka 4.0, NATS 2.0", "## Latency",
		"| PulseMQ | yes | 1,230,000 (1,000,000 to 2,000,000) |",
		"| JetStream, default settings | no | 128 streams | 500 (400 to 600) |"} {
		if !strings.Contains(page, want) {
			t.Errorf("%s lacks %q:\n%s", performance, want, page)
		}
	}
	if err := publish(root, "testdata"); err != nil {
		t.Fatal(err)
	}
	if read(t, root, readme) != front || read(t, root, performance) != page {
		t.Error("publishing the same results again changed the documents")
	}
}

func TestMissingResultChangesNothing(t *testing.T) {
	for _, missing := range []string{"cluster-one", "nats-always"} {
		root, dir := copyDocuments(t), t.TempDir()
		for _, name := range []string{"table.json", "peers.json"} {
			write(t, filepath.Join(dir, name),
				strings.ReplaceAll(read(t, "testdata", name), missing, "other"))
		}
		if err := publish(root, dir); err == nil || !strings.Contains(err.Error(), missing) {
			t.Errorf("got %v, want an error that names %s", err, missing)
		}
		if read(t, root, readme) != read(t, "../..", readme) {
			t.Errorf("%s was changed although %s is missing", readme, missing)
		}
	}
}

func TestBlockWithoutEndMarkerIsAnError(t *testing.T) {
	if _, err := replaceBlock("<!-- a: written by bench/figures -->\ntext", "a", ""); err == nil {
		t.Error("want an error")
	}
}
