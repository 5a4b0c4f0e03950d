//go:build !poll_opt

package netio

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/wake"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

var durableWrite = mail.Request{Kind: mail.RequestProduce, Acks: uint8(proto.AcksDurable)}

// gatheringLoop is a loop with a fixed clock and no sockets.
type gatheringLoop struct {
	*loop
	now time.Time
}

func newGatheringLoop() gatheringLoop {
	r, _, _ := testReactor(1)
	return gatheringLoop{&loop{reactor: r, wake: new(wake.Waker), timer: time.NewTimer(time.Hour)}, time.Now()}
}

// round reads requests of the given size from each socket, and returns the pause that follows.
func (l gatheringLoop) round(sockets, requests, bytes int, q mail.Request) time.Duration {
	for fd := range sockets {
		for range requests {
			l.reactor.Stats.FramesReceived++
			l.reactor.send(0, &q)
		}
		l.received(fd, requests*bytes)
	}
	pause := l.gatherTimeLeft(l.now)
	l.roundEvents = 0
	return pause
}

// acknowledge answers one write in an inline turn, and reports whether the loop can stay asleep.
func (l gatheringLoop) acknowledge() bool {
	l.reactor.links[0].Responses.Push(mail.Response{Kind: mail.ResponseProduce})
	return l.turnInline()
}

func TestReadsPauseForACommitOnlyIfCPUIsScarce(t *testing.T) {
	for _, c := range []struct {
		mode  core.OptimizeFor
		ample bool
		pause time.Duration
	}{
		{core.OptimizeBalanced, false, core.CommitWaitMax},
		{core.OptimizeBalanced, true, 0},
		{core.OptimizeLatency, false, 0},
		{core.OptimizeCPU, true, gatherTime},
	} {
		l := newGatheringLoop()
		l.optimizeFor, l.ampleCPU = c.mode, c.ample
		if got := l.round(2, 1, 300, durableWrite); got != c.pause {
			t.Errorf("%+v: the loop pauses for %v", c, got)
		}
	}
}

func TestRoundsThatCauseNoPause(t *testing.T) {
	for name, c := range map[string]struct {
		sockets, requests, bytes int
		request                  mail.Request
	}{
		"a lone write":        {1, 1, 300, durableWrite},
		"a single client":     {1, 2, 300, durableWrite},
		"fetches":             {8, 1, 300, mail.Request{Kind: mail.RequestFetch}},
		"writes without acks": {8, 1, 300, mail.Request{Kind: mail.RequestProduce, Acks: uint8(proto.AcksNone)}},
		"pipelined writes":    {2, mail.SmallCount + 1, 300, durableWrite},
		"large writes":        {2, 1, mail.SmallBytes + 1, durableWrite},
	} {
		if got := newGatheringLoop().round(c.sockets, c.requests, c.bytes, c.request); got != 0 {
			t.Errorf("%s: the loop pauses for %v", name, got)
		}
	}
}

func TestBulkTransfersTurnPausesOffForATick(t *testing.T) {
	for name, transfer := range map[string]func(gatheringLoop){
		"upload":   func(l gatheringLoop) { l.round(1, 16, bulkBytes/16, durableWrite) },
		"download": func(l gatheringLoop) { l.reactor.Stats.BytesSent += bulkBytes },
	} {
		l := newGatheringLoop()
		transfer(l)
		for ticks, want := range []time.Duration{0, 0, core.CommitWaitMax} {
			if got := l.round(2, 1, 300, durableWrite); got != want {
				t.Errorf("%d ticks after the %s, the loop pauses for %v, want %v", ticks, name, got, want)
			}
			l.tick(int64(tickInterval))
		}
	}
}

func TestTheLastAckEndsThePause(t *testing.T) {
	l := newGatheringLoop()
	l.round(2, 1, 300, durableWrite)
	if !l.acknowledge() || l.gatherTimeLeft(l.now) <= 0 {
		t.Error("the pause has ended after one of two acks")
	}
	if l.acknowledge() || l.gatherTimeLeft(l.now) > 0 {
		t.Error("the pause continues after both acks")
	}
}

func TestAStalledWriteDelaysOnlyOneRound(t *testing.T) {
	l := newGatheringLoop()
	l.now = l.now.Add(l.round(2, 1, 300, durableWrite))
	l.gather(l.now)
	l.round(2, 1, 300, durableWrite)
	l.acknowledge()
	if l.acknowledge(); l.gatherTimeLeft(l.now) > 0 {
		t.Error("the second round waits for the writes of the first")
	}
}

func TestARejectedWriteIsNotAwaited(t *testing.T) {
	l := newGatheringLoop()
	l.round(2, 1, 300, durableWrite)
	l.reactor.links[0].Responses.Push(mail.Response{Kind: mail.ResponseError})
	if l.acknowledge(); l.gatherTimeLeft(l.now) > 0 {
		t.Error("the pause continues after an error and an ack")
	}
}

func TestOptimizingForCPUDoesNotThrottlePipelinedBatches(t *testing.T) {
	l := newGatheringLoop()
	l.optimizeFor = core.OptimizeCPU
	if got := l.round(1, 5, 8<<10, durableWrite); got != 0 {
		t.Errorf("the loop pauses for %v", got)
	}
}
