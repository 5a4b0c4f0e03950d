package main

import (
	"strings"
	"testing"
)

// Every flag that the runner is known by is there on each of its commands.
func TestEveryMentionedFlagExists(t *testing.T) {
	named := strings.Fields("brokers topic partitions replicas durability acks record-size batch-records connections in-flight rate duration compression json hdr sdk")
	root := newRoot(&session{})
	for command, more := range map[string]string{"produce": "producers", "consume": "consumers",
		"e2e": "producers consumers"} {
		found, _, err := root.Find([]string{command})
		if err != nil {
			t.Fatal(err)
		}
		for _, flag := range append(strings.Fields(more), named...) {
			if found.Flags().Lookup(flag) == nil {
				t.Errorf("%s has no --%s", command, flag)
			}
		}
	}
	if found, _, err := root.Find([]string{"ceiling"}); err != nil ||
		found.Flags().Lookup("dir") == nil {
		t.Errorf("ceiling has no --dir: %v", err)
	}
}

func TestTableShowsTheCommandThatReproducesIt(t *testing.T) {
	for want, args := range map[string][]string{
		"make bench": {"--dir", "/secret", "--out", "/secret/out", "--program",
			"/secret/pulsemq"},
		"make bench RUNS=3":               {"--runs", "3", "--dir", "/secret"},
		"make bench ROWS=idle,batch-sync": {"--rows", "idle,batch-sync", "--brokers", "secret:1"},
		"bin/pulsebench table --duration=2s --rows=idle --set broker.shards=2": {"--rows", "idle",
			"--duration", "2s", "--set", "broker.shards=2"},
	} {
		flags := new(tableFlags)
		cmd := newTableOf(&session{}, flags)
		if err := cmd.ParseFlags(args); err != nil {
			t.Fatal(err)
		}
		if got := flags.command(cmd); got != want {
			t.Errorf("%v is repeated with %s, want %s", args, got, want)
		}
	}
}
