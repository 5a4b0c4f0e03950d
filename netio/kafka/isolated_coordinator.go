package kafka

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A group's coordinator asks the partitions' leaders to read and write offsets. One that is cut off would wait for
// seconds, and hold up the connection's heartbeats too.

// mayHaveLostGroup reports whether this node coordinates a group, and the silent nodes are enough to replace it.
func (s *session) mayHaveLostGroup(group string) bool {
	topic, number := s.groupPartition(group)
	return topic != nil && s.reactor.mayBeDeposed(&topic.Partitions[number])
}

// nextUnlessDeposed is like next, but fails the unfinished steps as soon as this node may have lost one of the groups.
// A shard may then still be using a step's request, so a callback that gets an error must not read it.
func (p *plan) nextUnlessDeposed(groups []string, step func()) {
	w := &coordinatorWait{plan: p, groups: groups, finished: make([]bool, len(p.steps))}
	w.scatter = p.session.newScatter(len(p.steps), w, step)
	p.session.call = w
	w.scatter.resume()
}

// coordinatorWait is a plan in progress that needs this node to remain the coordinator of some groups.
type coordinatorWait struct {
	*scatter
	plan     *plan
	groups   []string
	finished []bool // by step
}

// build sends nothing once an earlier plan of the exchange was abandoned, because that plan's late responses would
// have the same IDs.
func (w *coordinatorWait) build(part int, q *mail.Request) *proto.Error {
	if (*w.session.exchanges.Front()).abandoned {
		return errCutOff
	}
	return w.plan.build(part, q)
}

func (w *coordinatorWait) done(part int, a *mail.Response, e *proto.Error) {
	w.finished[part] = true
	w.plan.done(part, a, e)
}

func (w *coordinatorWait) resume() {
	s := w.session
	if len(s.reactor.Silent()) == 0 || !slices.ContainsFunc(w.groups, s.mayHaveLostGroup) {
		w.scatter.resume()
		return
	}
	s.call, (*s.exchanges.Front()).abandoned = nil, true
	for part, finished := range w.finished {
		if !finished {
			w.plan.done(part, nil, errCutOff)
		}
	}
	w.next()
}
