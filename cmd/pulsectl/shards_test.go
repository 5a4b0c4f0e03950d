package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestTopShowsTheBusiestShardsAndFitsItsTerminal(t *testing.T) {
	m := &topModel{width: 80}
	m.picture.pulse.Series = make([]report.Series, 2)
	threads := []report.Thread{{Name: "reactor 0", Busy: 0.5}}
	for i := range 16 {
		threads = append(threads, report.Thread{Name: fmt.Sprint("shard ", i), Busy: float64(i) / 20})
		m.picture.Topics = append(m.picture.Topics, report.TopicActivity{Name: fmt.Sprint("topic-", i)})
		m.picture.Groups = append(m.picture.Groups, report.GroupActivity{Name: fmt.Sprint("group-", i)})
	}
	threads[16].Busiest = []report.PartitionLoad{{Topic: "orders", Partition: 3, Load: 0.6},
		{Topic: "a\x1b[2J", Follower: true, Load: 0.1}}
	m.picture.Brokers = []report.Broker{{Node: 2, Threads: threads}}
	busiest := regexp.MustCompile(`LOAD +BUSIEST PARTITIONS\nshard 15 on node 2 +75% +orders/3 60%, a\\x1b\[2J/0 \(follower\) 10%\n`)
	for m.height = 14; m.height < 80; m.height++ {
		lines := m.lines()
		if screen := strings.Join(lines, "\n"); len(lines) >= m.height || m.height >= 24 && !busiest.MatchString(screen) {
			t.Fatalf("a terminal with %d lines must have room for everything, and from 24 lines for the busiest shard:\n%s", m.height, screen)
		}
	}
	m.height = 26
	m.press("h", "h")
	if screen := strings.Join(m.lines(), "\n"); strings.Count(screen, "\nshard ") != 16 || strings.Contains(screen, "\nreactor") {
		t.Errorf("want all 16 shards and no reactor:\n%s", screen)
	}
	m.filter = "orders"
	if screen := strings.Join(m.lines(), "\n"); strings.Count(screen, "\nshard ") != 1 {
		t.Errorf("want only the shard with the topic orders:\n%s", screen)
	}
}

func TestDescribeOmitsShardsThatAnOlderBrokerDoesNotReport(t *testing.T) {
	d := &pulsemq.TopicDescription{Partitions: make([]pulsemq.PartitionDescription, 2)}
	expect := func(want string) {
		t.Helper()
		var out strings.Builder
		if err := (&session{out: &out}).printDescription(d, nil, nil, false); err != nil || !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("got %q and error %v, want %q", out.String(), err, want)
		}
	}
	expect(`BYTES\n(0 +){6}0\n(0 +){6}0\n\nSETTING`)
	d.Partitions[1].Shard = &pulsemq.PartitionShard{Number: 5, PartitionLoad: 0.42} // during a rolling upgrade
	expect(`BYTES\n(0 +){6}0\n(0 +){6}0\n\nSHARD +PARTITION +LOAD\nshard 5 on node 0 +0 +42%\n\nSETTING`)
}
