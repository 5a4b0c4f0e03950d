package config

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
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

	for _, c := range []struct {
		cpus         int
		shards, want string
	}{{16, "auto", "shards=3 suggested=8\n"}, {16, "3", ""}, {6, "auto", ""}, {4, "3", ""},
		{4, "auto", "shards=3 suggested=2 cpus=4\n"}} {
		l, errs := Load(Sources{DataDir: &path, Sets: []string{"broker.shards=" + c.shards}},
			hostWith(c.cpus, 32*core.GiB))
		if errs != nil {
			t.Fatal(errs)
		}
		var logged strings.Builder
		l.LogKeptShards(slog.New(slog.NewTextHandler(&logged, nil)))
		if _, got, _ := strings.Cut(logged.String(), `" `); got != c.want {
			t.Errorf("broker.shards=%s with %d CPUs logs %q, want %q", c.shards, c.cpus, got, c.want)
		}
	}
}
