package main

import (
	"strings"
	"testing"
)

func TestPlacementCheckFindsMisplacedThreads(t *testing.T) {
	host := guestHost{cpus: 6, nodes: 2, shards: 2, reactors: 2, spare: 1<<0 | 1<<3}
	const right = "threads: iou-wrk-90=0,2-3 pulsemq=0-5 reactor-0=1 reactor-1=4 shard-0=2 shard-1=5 worker=0,3;"
	if err := host.checkPlacement(right); err != nil {
		t.Fatal(err)
	}
	for from, to := range map[string]string{
		"iou-wrk-90=0,2-3":                   "iou-wrk-90=0-5",
		"iou-wrk-90=0,2-3 ":                  "",
		"pulsemq=0-5":                        "pulsemq=0,3",
		"worker=0,3":                         "worker=0-5",
		"reactor-0=1":                        "reactor-0=2",
		"shard-1=5":                          "shard-1=3-5",
		"reactor-0=1 ":                       "",
		"=1 reactor-1=4 shard-0=2 shard-1=5": "=5 reactor-1=4 shard-0=2 shard-1=1",
	} {
		if host.checkPlacement(strings.Replace(right, from, to, 1)) == nil {
			t.Errorf("the check accepts %q in place of %q", to, from)
		}
	}
}
