package port

import (
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
)

// Fanout sends RPCs to several shards, and waits for their responses until a deadline. It is used once. The caller
// checks CanSendRPC, and bounds the number of its fan-outs.
//
// If the responses to a ShardQuery may have missed a moving partition, all RPCs are sent again. onResponse can
// therefore see a partition more than once.
type Fanout struct {
	shard       *Shard
	onResponse  func(*mail.Message)
	done        func(complete bool)
	rpcs        []*fanoutRPC
	coverage    Coverage
	outstanding int
	timer       Timer // armed while Await waits
}

type fanoutRPC struct {
	RPC
	request mail.Message
}

// NewFanout returns a fan-out that passes each response to onResponse, unless that is nil.
func (s *Shard) NewFanout(onResponse func(*mail.Message)) *Fanout {
	return &Fanout{shard: s, onResponse: onResponse}
}

// Send adds an RPC. See Shard.SendRPC.
func (f *Fanout) Send(m *mail.Message) {
	q := &fanoutRPC{request: *m}
	f.rpcs = append(f.rpcs, q)
	f.outstanding++
	f.shard.SendRPC(&q.RPC, f, m)
}

// Await calls done after the last response or the timeout, or immediately if no response is outstanding.
func (f *Fanout) Await(timeout time.Duration, done func(complete bool)) {
	if f.done = done; f.outstanding == 0 {
		done(true)
		return
	}
	f.shard.Wheel.Arm(&f.timer, f, f.shard.Now+int64(timeout))
}

// Cancel ends the fan-out without calling done. It may be called from onResponse, and does nothing if f is nil.
func (f *Fanout) Cancel() {
	if f == nil {
		return
	}
	f.shard.Wheel.Disarm(&f.timer)
	for _, q := range f.rpcs {
		q.Cancel()
	}
}

// OnResponse implements RPCHandler.
func (f *Fanout) OnResponse(response *mail.Message) {
	f.coverage.Add(response)
	if f.outstanding--; f.onResponse != nil {
		f.onResponse(response)
	}
	switch {
	case f.outstanding > 0 || !f.timer.Armed:
	case f.coverage.Complete():
		f.Expire()
	default:
		f.repeat()
	}
}

func (f *Fanout) repeat() {
	f.coverage, f.outstanding = Coverage{}, len(f.rpcs)
	for _, q := range f.rpcs {
		f.shard.SendRPC(&q.RPC, f, &q.request)
	}
}

// Expire finishes with the responses received so far.
func (f *Fanout) Expire() {
	f.Cancel()
	f.done(f.outstanding == 0)
}
