package loop

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

type funcJob func()

func (j funcJob) Run() { j() }
func (funcJob) Done()  {}

type longFuncJob struct{ funcJob }

func (longFuncJob) LongRunning() {}

type fileFuncJob struct {
	funcJob
	awaited bool
}

func (j fileFuncJob) Awaited() bool { return j.awaited }

func TestJobRunsWhileAllOtherClassesAreFull(t *testing.T) {
	classes := map[string]func(funcJob) core.Job{
		"compute":    func(j funcJob) core.Job { return j },
		"awaited":    func(j funcJob) core.Job { return fileFuncJob{j, true} },
		"background": func(j funcJob) core.Job { return fileFuncJob{j, false} },
		"long":       func(j funcJob) core.Job { return longFuncJob{j} },
	}
	for name, newJob := range classes {
		t.Run(name, func(t *testing.T) {
			pool := NewPool(1, nil)
			workers := pool.Workers(&countingWaker{})
			release, ran := make(chan struct{}), make(chan struct{})
			defer pool.Close()
			defer close(release)
			for other, newOther := range classes {
				for other != name && workers.Submit(newOther(func() { <-release })) {
				}
			}
			if !workers.Submit(newJob(func() { close(ran) })) {
				t.Fatal("the pool rejected the job")
			}
			select {
			case <-ran:
			case <-time.After(time.Minute):
				t.Error("the job waited for jobs of other classes")
			}
		})
	}
}
