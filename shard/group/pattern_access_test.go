package group

import (
	"strings"
	"testing"
)

// onlyTopics allows the topics whose one-letter names it contains.
type onlyTopics string

func (o onlyTopics) ReadsTopic(name string) bool { return strings.Contains(string(o), name) }

func TestAPatternMatchesOnlyWhatItsMemberMayRead(t *testing.T) {
	c := &catalog{order: []string{"a", "b", "c"}}
	for i, name := range c.order {
		c.set(name, byte(i+1), 2)
	}
	for _, kind := range []Kind{Stream, Queue} {
		g := New("g", kind, 0, 1)
		for _, id := range []string{"a", "b"} {
			if _, err := g.Join(&JoinParams{ID: id, Pattern: ".*", Readable: onlyTopics(id)}, c, 1); err != nil {
				t.Fatal(err)
			}
		}
		// want has each topic, followed by the member that should read each of its partitions.
		heartbeat := func(id string, readable onlyTopics, want string) {
			t.Helper()
			if g.setAccess(g.Member(id), readable) {
				g.reassign(1)
			}
			g.Refresh(c, 1)
			got := ""
			for _, topic := range g.Topics {
				got += " " + topic.Name + ":"
				for _, p := range topic.Partitions {
					if p.Target != nil {
						got += p.Target.ID
					}
					for _, m := range p.Workers {
						got += m.ID
					}
				}
			}
			if got != want {
				t.Errorf("kind %v, %s may read %q: got%s, want%s", kind, id, readable, got, want)
			}
		}
		heartbeat("a", "a", " a:aa b:bb")
		g = reload(t, g)
		// A queue's record says only "all subscribers". That is corrected before b is sent anything.
		heartbeat("a", "a", map[Kind]string{Stream: " a:aa b:bb", Queue: " a:abab b:bb"}[kind])
		heartbeat("b", "bc", " a:aa b:bb c:bb")
		heartbeat("b", "c", " a:aa c:bb")
	}
}
