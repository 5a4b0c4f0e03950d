package group

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func (m *Member) subscribesTo(t *Topic) bool { return m.subscription.includes(t) }

func (g *Group) subscribers(t *Topic) []*Member {
	return slices.DeleteFunc(slices.Clone(g.Members), func(m *Member) bool { return !m.subscribesTo(t) })
}

// TableNames returns topic names like those of change data capture.
func TableNames(count int) (names []string) {
	for i := range count {
		names = append(names, fmt.Sprintf("erp-production.public.customer_order_line_history_%05d", i))
	}
	return names
}

func tableCatalog(topics, partitions int) *catalog {
	c := &catalog{order: TableNames(topics)}
	for i, name := range c.order {
		c.set(name, byte(i), partitions)
		c.topics[name].ID[1] = byte(i >> 8)
	}
	return c
}

func joinWide(t testing.TB, g *Group, c *catalog, id int, names []string, pattern string) *Member {
	t.Helper()
	m, err := g.Join(&JoinParams{ID: fmt.Sprintf("%036d", id), Client: "warehouse-sink", Host: "10.100.200.250:54321",
		SessionTimeout: int64(time.Minute), RebalanceTimeout: int64(time.Minute), Names: names, Pattern: pattern}, c, 1)
	if err != nil {
		t.Fatalf("member %d: %v", id, err)
	}
	return m
}

// reload returns a group as the next coordinator sees it.
func reload(t testing.TB, g *Group) *Group {
	t.Helper()
	record := g.AppendRecord(nil)
	again, err := parseRecord(g.Name, record, 1)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(again.AppendRecord(nil), record) || len(record) > again.Size() || again.Size() != g.Size() || g.Size() > g.SizeMax {
		t.Fatalf("a record of %d bytes, counted as %d and then %d, must read back the same", len(record), g.Size(), again.Size())
	}
	return again
}

func TestWideGroupAssignsEveryTopic(t *testing.T) {
	c := tableCatalog(2000, 2)
	for _, kind := range []Kind{Stream, Queue} {
		g := New("g", kind, 0, 1)
		for id := range 200 {
			switch id % 20 {
			case 0:
				joinWide(t, g, c, id, nil, "erp-.*")
			case 1: // it has not seen the newest topics
				joinWide(t, g, c, id, c.order[:2000-id], "")
			default:
				joinWide(t, g, c, id, c.order, "")
			}
		}
		g = reload(t, g)
		for _, m := range g.Members {
			g.Heartbeat(m, m.Version, 2)
		}
		if len(g.Topics) != 2000 || !g.Stable() {
			t.Fatalf("kind %d: %d topics, stable: %t", kind, len(g.Topics), g.Stable())
		}
		for i, a := range g.assignments() {
			if want := assignment(g, g.Members[i]); len(a.Topics) == 0 || fmt.Sprint(a) != fmt.Sprint(want) {
				t.Fatalf("kind %d: member %d is described as %v, but has %v", kind, i, a, want)
			}
		}
	}
}

func TestSubscriptionsSurviveChangesToTheNameTable(t *testing.T) {
	c, random := tableCatalog(600, 1), rand.New(rand.NewPCG(1, 1))
	g, want := New("g", Stream, 0, 1), map[string][]string{}
	for range 200 {
		from := random.IntN(400)
		names := slices.DeleteFunc(slices.Clone(c.order[from:from+200]), func(string) bool { return random.IntN(20) == 0 })
		m := joinWide(t, g, c, random.IntN(4), names, "")
		if want[m.ID] = names; random.IntN(3) == 0 {
			g.Leave(m, false, 1, 1)
		}
		if again := reload(t, g); random.IntN(4) == 0 {
			g = again
		}
		lists := g.subscriberLists()
		for _, m := range g.Members {
			var got []string
			for i, topic := range g.Topics {
				if slices.Contains(lists[i], m) {
					got = append(got, topic.Name)
				}
			}
			if !slices.Equal(got, want[m.ID]) {
				t.Fatalf("member %s subscribes to %v, want %v", m.ID, got, want[m.ID])
			}
		}
		if len(g.names.list) != len(g.Topics) {
			t.Fatalf("the group keeps %d names for %d topics", len(g.names.list), len(g.Topics))
		}
	}
}

func TestMemberLimitIsReported(t *testing.T) {
	g, c := New("g", Stream, 0, 1), tableCatalog(1, 1)
	for id := range core.GroupMembersMax {
		joinWide(t, g, c, id, c.order, "")
	}
	if _, err := g.Join(&JoinParams{ID: "another"}, c, 1); err == nil || g.reached != core.GroupLimitMembers {
		t.Errorf("got %v and limit %d", err, g.reached)
	}
}

// BenchmarkWideGroup measures the steps that a shard can't split, for 200 members and 2,000 topics.
func BenchmarkWideGroup(b *testing.B) {
	c := tableCatalog(2000, 1)
	for _, shape := range []struct {
		name    string
		kind    Kind
		names   []string
		pattern string
	}{{"list", Stream, c.order, ""}, {"pattern", Stream, nil, "erp-.*"}, {"queue", Queue, c.order, ""}} {
		g := New("g", shape.kind, 0, 1)
		for id := range 199 {
			joinWide(b, g, c, id, shape.names, shape.pattern)
		}
		g.Heartbeat(g.Members[0], g.Members[0].Version, 1) // it has held all partitions
		record := g.AppendRecord(nil)
		run := func(name string, step func()) {
			b.Run(shape.name+"/"+name, func(b *testing.B) {
				for b.Loop() {
					step()
				}
			})
		}
		run("join-and-leave", func() { g.Leave(joinWide(b, g, c, 199, shape.names, shape.pattern), false, 1, 1) })
		run("store", func() { record = g.AppendRecord(record[:0]) })
		run("load", func() { parseRecord("g", record, 1) })
		run("scan", func() { g.resolveTopics(c, 1) })
		run("describe", func() { g.assignments() })
	}
}
