package defaults

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func allReads() []call {
	reads := slices.Concat(descriptions, checks)
	for _, l := range listings {
		reads = append(reads, l.calls...)
	}
	return reads
}

// in returns a copy of the scene for a subtest, with a $path of its own.
func (s *scene) in(t *testing.T) *scene {
	c := *s
	c.t, c.fixtures = t, maps.Clone(s.fixtures)
	delete(c.fixtures, "path")
	return &c
}

func callName(c call) string { return string(c) }

// judgeListings makes every listing call as an administrator. A call that succeeds must be complete.
func (s *scene) judgeListings(by func(*scene) caller, mayFail bool) {
	for _, l := range listings {
		s.expand(l.names)
		for _, c := range l.calls {
			s.expand(c)
		}
		together(s.t, l.calls, callName, func(t *testing.T, _ int, c call) {
			s := s.in(t)
			s.site.step(func() {
				r := s.send(by(s), c)
				if !r.ok && !mayFail {
					t.Errorf("an administrator's call failed: %.600s", r.output)
				}
				if name := string(s.expand(l.names)); r.ok && !strings.Contains(r.output, name) {
					t.Errorf("INCOMPLETE: the call succeeded without %s: %.600s", name, r.output)
				}
			})
		})
	}
}

func TestReads(t *testing.T) {
	site, _ := startCluster(t)
	s := newScene(t, site, "reads-")
	s.judgeListings(func(s *scene) caller { return s.as(admin) }, false)
	for _, c := range allReads() {
		s.expand(c)
	}
	together(t, allReads(), callName, func(t *testing.T, _ int, c call) {
		s := s.in(t)
		site.step(func() {
			if slices.Contains(descriptions, c) {
				s.must("%s", c)
			}
			for _, user := range limitedUsers {
				if r := s.send(s.as(user), c); revealsMessage(r.output) {
					t.Errorf("LEAKED: %s got %.600s", user, r.output)
				}
			}
		})
	})
	s.judgeLosses(nil)
	s.judgeLeaks(admin)
}

// The node has missed all fixtures, but it knows the topic of the group coordinators.
func TestListingsAtACutOffNode(t *testing.T) {
	site, cutOff := startCluster(t)
	newScene(t, site, "earlier-").expand("$jobs")
	site.isolate(t, cutOff)
	newScene(t, site, "reads-").judgeListings(func(s *scene) caller { return s.atCutOffNode(admin) }, true)
}
