package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// scriptedJob gives one status per lookup, and then repeats the last.
type scriptedJob []pulsemq.JobStatus

func (s *scriptedJob) FindJob(context.Context, pulsemq.JobQuery) (pulsemq.JobStatus, error) {
	status := (*s)[0]
	if len(*s) > 1 {
		*s = (*s)[1:]
	}
	return status, nil
}

func TestARepeatedAckWaitsForTheFirstOnesFsync(t *testing.T) {
	storing, done := pulsemq.JobStatus{State: pulsemq.JobInFlight}, pulsemq.JobStatus{State: pulsemq.JobDone}
	leased := pulsemq.JobStatus{State: pulsemq.JobInFlight, MemberID: "other", Until: time.Now().Add(time.Hour)}
	for name, c := range map[string]struct {
		job  scriptedJob
		want error
	}{
		"the ack is stored":          {scriptedJob{storing, storing, done}, nil},
		"the outcome was a nack":     {scriptedJob{storing, {State: pulsemq.JobRetrying}}, pulsemq.ErrLeaseLost},
		"another worker has the job": {scriptedJob{leased, done}, pulsemq.ErrLeaseLost},
		"the disk hangs":             {scriptedJob{storing}, pulsemq.ErrTimedOut},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), requestTime)
			defer cancel()
			if err := lateAck(ctx, &c.job, pulsemq.Receipt{}, true); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}
