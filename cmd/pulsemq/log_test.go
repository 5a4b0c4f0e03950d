package main

import (
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestHumanReadableLog(t *testing.T) {
	var out strings.Builder
	log := newLogger(&out, &core.Config{Log: core.LogConfig{Format: core.LogText}}).With("shard", 1)
	log.Debug("below the level")
	log.Info("starting")
	log.Warn("a client says", "name", "x\ny")
	want := regexp.MustCompile(`^\d\d:\d\d:\d\d starting shard=1\n\d\d:\d\d:\d\d WARN: a client says shard=1 name="x\\ny"\n$`)
	if !want.MatchString(out.String()) {
		t.Errorf("got %q", out.String())
	}
	out.Reset()
	newLogger(&out, &core.Config{Log: core.LogConfig{Level: slog.LevelWarn}}).Warn("x")
	if !strings.HasPrefix(out.String(), "{") {
		t.Errorf("who is no terminal gets %q", out.String())
	}
}

func TestGreeting(t *testing.T) {
	c := &core.Config{Broker: core.BrokerConfig{Shards: 2}, Memory: core.MemoryConfig{Limit: 2 * core.GiB},
		Storage: core.StorageConfig{DataDir: "/d", JournalSize: 512 * core.MiB}}
	text := greeting(c, "[::]:9090", "127.0.0.1:9080", "", "pulsemq")
	for _, want := range []string{"is listening on 127.0.0.1:9090\n",
		" /d (the journal uses 1GiB)\n", " up to 2GiB (memory.limit)\n", " http://127.0.0.1:9080/metrics\n",
		"\n  pulsectl topic create hello\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in %s", want, text)
		}
	}
	if text := greeting(c, "10.0.0.1:7", "127.0.0.1:9080", "",
		"pulsemq"); !strings.Contains(text,
		"| pulsectl --brokers 10.0.0.1:7 produce hello\n") {
		t.Errorf("how to reach another address is missing: %s", text)
	}
}
