package kafka

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// slicedLoop is a loop over a request's items that can take several turns.
type slicedLoop struct {
	session     *session
	next, count int
	each        func(i int)
	then        func()
}

// inSlices calls each for count items. It then calls then, which is responsible for responding.
func (s *session) inSlices(count int, each func(i int), then func()) {
	s.call = &slicedLoop{session: s, count: count, each: each, then: then}
	s.call.resume()
}

func (l *slicedLoop) resume() {
	var slice netio.TimeSlice
	for l.next < l.count {
		l.each(l.next)
		if l.next++; l.next < l.count && l.session.conn.Yield(&slice) {
			return
		}
	}
	l.session.call = nil
	l.then()
}

func (*slicedLoop) handleResponse(core.ShardID, int, *mail.Response) {}

func (*slicedLoop) drop() {}
