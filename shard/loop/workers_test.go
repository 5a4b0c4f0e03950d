package loop

import (
	"testing"
	"time"
)

type funcJob func()

func (j funcJob) Run() { j() }
func (funcJob) Done()  {}

type longFuncJob struct{ funcJob }

func (longFuncJob) LongRunning() {}

func TestLongJobsLeaveWorkersForOtherJobs(t *testing.T) {
	pool := NewPool(4)
	workers := pool.Workers(&stepWaker{})
	release, ran := make(chan struct{}), make(chan struct{})
	defer pool.Close()
	defer close(release)
	for range 16 {
		workers.Submit(longFuncJob{func() { <-release }})
	}
	workers.Submit(funcJob(func() { close(ran) }))
	select {
	case <-ran:
	case <-time.After(time.Minute):
		t.Error("a short job waited for the long ones")
	}
}
