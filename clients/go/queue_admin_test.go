package pulsemq

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestRequeueDeadCountsTheJobsOfEveryAttempt(t *testing.T) {
	c := fake(t, 1)
	c.Create("jobs", 1)
	a := connect(t, c).Admin()
	settled := func(result proto.SettledResult) fakebroker.Fault {
		return fakebroker.Fault{Respond: &proto.SettleResponse{Ranges: []proto.SettledResult{result}}}
	}
	for _, second := range []struct {
		fault fakebroker.Fault
		jobs  int
		err   error
	}{
		{settled(proto.SettledResult{Settled: 2}), 5, nil},
		{fakebroker.Fault{Reject: proto.CodeNotAllowed.Errorf("revoked")}, 3, ErrNotAllowed},
	} {
		var attempts atomic.Int32
		c.SetFault(func(request proto.Message) fakebroker.Fault {
			if _, ok := request.(*proto.SettleRequest); !ok {
				return fakebroker.Fault{}
			} else if attempts.Add(1) > 1 {
				return second.fault
			}
			return settled(proto.SettledResult{Settled: 3, Error: *proto.CodeNotLeader.Errorf("the leader has changed")})
		})
		jobs, err := a.RequeueDead(within(t), "g", "jobs", 0, 0, 5)
		if jobs != second.jobs || !errors.Is(err, second.err) {
			t.Errorf("got %d jobs and %v, want %d and %v", jobs, err, second.jobs, second.err)
		}
	}
}
