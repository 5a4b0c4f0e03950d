package port

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// RequestTimeout is a request that waits for a disk or for other shards. When its deadline passes,
// the client gets a timeout error, but the work already started continues.
type RequestTimeout struct {
	timer   Timer
	Shard   *Shard
	Request mail.Request
	expired bool // the client has received the timeout error
}

// StartTimeout starts a request's timeout.
func (s *Shard) StartTimeout(p *RequestTimeout, r *mail.Request) {
	p.Shard, p.Request = s, *r
	s.Wheel.Arm(&p.timer, p, s.Deadline(r))
}

// Deadline returns the monotonic time at which a request times out.
func (s *Shard) Deadline(r *mail.Request) int64 {
	wait := r.Wait
	if wait <= 0 {
		wait = int64(s.Options.RequestTimeout)
	}
	return max(r.Received, s.Now-wait) + wait
}

// Stop cancels the timeout. It returns false if the request has already timed out.
func (p *RequestTimeout) Stop() bool {
	p.Shard.Wheel.Disarm(&p.timer)
	return !p.expired
}

// Finish cancels the timeout, and rejects the request if err is not nil. It reports whether the client
// still needs a response.
func (p *RequestTimeout) Finish(err *proto.Error) bool {
	waiting := p.Stop()
	if waiting && err != nil {
		p.Shard.Reject(&p.Request, err)
	}
	return waiting && err == nil
}

// Respond sends the error if there is one, and otherwise the body, unless the request has timed out.
func (p *RequestTimeout) Respond(body any, err *proto.Error) {
	if p.Finish(err) {
		p.Shard.Reply(&p.Request, body)
	}
}

// Expired reports whether the request has timed out.
func (p *RequestTimeout) Expired() bool { return p.expired }

func (p *RequestTimeout) Expire() {
	p.expired = true
	p.Shard.Reject(&p.Request, ErrTimedOutRequest)
}
