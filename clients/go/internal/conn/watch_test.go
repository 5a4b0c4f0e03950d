package conn

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// The tests in this file run on a fake clock. The request timeout is a minute.

// lostRequest starts a request that the peer never responds to. The keepalive is too long to matter.
func lostRequest(t *testing.T) (*peer, chan error) {
	c, p := pairWith(t, 1<<20, 100, NewPatience(24*time.Hour, true))
	go io.Copy(io.Discard, p.nc)
	p.nc.SetReadDeadline(time.Time{})
	_, outcome := start(t, c, "t")
	synctest.Wait()
	return p, outcome
}

func push(payloadBytes int) []byte {
	h := proto.FrameHeader{Answer: true, Command: proto.CommandDeliver, Version: 1, RequestID: 99}
	return append(proto.AppendFrameHeader(nil, h, payloadBytes), make([]byte, payloadBytes)...)
}

func wantTimeout(t *testing.T, outcome chan error) {
	t.Helper()
	synctest.Wait()
	if len(outcome) == 0 {
		t.Fatal("the request is still waiting, want a timeout")
	}
	if err := <-outcome; !errors.Is(err, ErrRequestTimeout) {
		t.Fatalf("got %v, want a timeout", err)
	}
}

func TestRequestTimesOutOnlyAfterProgressStops(t *testing.T) {
	for name, step := range map[string]func(p *peer, i int){
		"download": func(p *peer, i int) { p.nc.Write(push(1000)[20*i:][:20]) },
		"upload": func(p *peer, _ int) {
			p.send(proto.ServerIDBit|1, &proto.CreditPush{WindowBytes: 1 << 20, WindowRequests: 100})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, outcome := lostRequest(t)
				for i := range 10 {
					step(p, i)
					time.Sleep(50 * time.Second)
				}
				if len(outcome) > 0 {
					t.Fatalf("the request failed while the transfer was making progress: %v", <-outcome)
				}
				time.Sleep(15 * time.Second)
				wantTimeout(t, outcome)
			})
		})
	}
}

func TestLostRequestTimesOutWhileOtherFramesArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, outcome := lostRequest(t)
		for range 62 {
			time.Sleep(time.Second + time.Microsecond) // never at the same instant as the watchdog
			p.send(98, &proto.PingResponse{})
			p.nc.Write(push(100 << 10))
		}
		wantTimeout(t, outcome)
	})
}

func TestLostRequestTimesOutOnASaturatedLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, outcome := lostRequest(t)
		frame := push(1 << 20)
		transfer := func(frames int) {
			for range frames {
				p.nc.Write(frame[:1000])
				time.Sleep(10 * time.Second)
				p.nc.Write(frame[1000:])
			}
		}
		transfer(aheadBytesMax >> 20)
		if len(outcome) > 0 {
			t.Fatalf("the request failed behind less than %d bytes: %v", aheadBytesMax, <-outcome)
		}
		transfer(7)
		wantTimeout(t, outcome)
	})
}
