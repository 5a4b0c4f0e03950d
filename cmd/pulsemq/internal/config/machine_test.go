package config

import (
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

func dataDirWith(t *testing.T, shards int) string {
	t.Helper()
	path := t.TempDir()
	dir, err := posix.OpenDir(path, posix.DirOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if _, err := datadir.Open(dir.FS(), datadir.Options{Shards: shards, JournalBytes: 4 << 20, JournalFileBytes: 1 << 20,
		Log: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestMemoryHighNeverStopsStartup(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	dataDirs := []string{t.TempDir(), dataDirWith(t, 6)}
	choices := [][]string{
		{"broker.shards=2", "broker.shards=16"},
		{"broker.reactors=2", "broker.reactors=8"},
		{"storage.tail-cache=64MiB", "storage.tail-cache=2GiB"},
		{"producer.max-batch-bytes=8MiB", "producer.max-batch-bytes=32MiB"},
		{"network.send-buffer-max=64MiB"},
		{"remote.url=/bucket"},
		{"remote.memory=96MiB", "remote.memory=1GiB"},
	}
	// starts reports whether the settings are valid, and whether the machine has the memory that they need.
	starts := func(s Sources, host Host) bool {
		l, faults := Load(s, host)
		if faults != nil {
			return false
		}
		limit := l.Config.Memory.Limit
		l.Config.FitMemory()
		return l.Config.Memory.Limit <= max(limit, host.Memory.Max)
	}
	const runs = 300
	valid := 0
	for range runs {
		s := Sources{DataDir: &dataDirs[random.IntN(len(dataDirs))]}
		for _, values := range choices {
			if random.IntN(3) == 0 {
				s.Sets = append(s.Sets, values[random.IntN(len(values))])
			}
		}
		host := hostWith(1<<random.IntN(7), 512*core.MiB<<random.IntN(8))
		if !starts(s, host) {
			continue
		}
		valid++
		if host.Memory.Usable = host.Memory.Max >> (1 + random.IntN(12)); !starts(s, host) {
			t.Errorf("%v starts only without MemoryHigh= on %+v", s.Sets, host)
		}
	}
	if valid < runs/2 {
		t.Errorf("only %d of %d configurations were valid", valid, runs)
	}
}

func TestMemoryHighLowersTheAutomaticLimitUnlessSettingsNeedMore(t *testing.T) {
	path := t.TempDir()
	host := Host{CPUs: 4, Memory: Memory{Max: 16 * core.GiB, Usable: 4 * core.GiB}}
	for cache, want := range map[string]core.Size{"auto": 2 * core.GiB, "512MiB": 2 * core.GiB, "1GiB": 8 * core.GiB} {
		l, faults := Load(Sources{DataDir: &path, Sets: []string{"storage.tail-cache=" + cache}}, host)
		if faults != nil {
			t.Errorf("storage.tail-cache=%s: %v", cache, faults)
		} else if got := l.Config.Memory.Limit; got != want {
			t.Errorf("storage.tail-cache=%s: memory.limit is %v, want %v", cache, got, want)
		}
	}
}
