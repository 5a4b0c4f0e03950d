package config

import (
	"log/slog"
	"testing"

	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

func TestADataDirectoryKeepsItsShardCount(t *testing.T) {
	path := t.TempDir()
	check := func(shards string, want int) {
		t.Helper()
		l, errs := Load(Sources{DataDir: &path, Sets: []string{"broker.shards=" + shards}}, testMachine)
		if errs != nil {
			t.Fatal(errs)
		}
		if got := l.Config.Broker.Shards; got != want {
			t.Errorf("broker.shards=%s gives %d shards, want %d", shards, got, want)
		}
	}
	check("auto", 2)
	dir, err := posix.OpenDir(path, posix.DirOptions{Lock: true}) // as a running broker does
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if _, err := datadir.Open(dir.FS(), datadir.Options{Shards: 3, JournalBytes: 4 << 20, JournalFileBytes: 1 << 20,
		Log: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	check("auto", 3)
	check("1", 1)
}
