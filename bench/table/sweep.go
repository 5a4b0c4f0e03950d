package table

import (
	"context"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// confirmsMax limits the full-length steps after scouting. They are slow, so they are spaced
	// confirmSteps times the precision apart.
	confirmsMax  = 6
	confirmSteps = 2

	// sweepRoomShare is the fraction of the free disk space that a step may use.
	sweepRoomShare = 0.8
)

// Sweeper searches for the saturation point: the highest sustainable rate.
type Sweeper struct {
	From         float64       // the first rate, in records a second
	Precision    float64       // largest relative gap between the result and a failing rate
	Steps        int           // maximum number of rates to try
	Achieved     float64       // fraction of the offered rate that a step must achieve
	P99          time.Duration // p99 limit for a step
	StepDuration time.Duration // how long the final rate must be sustained
	// duration of the short steps that narrow down the rate; 0 makes every step full length
	Scout time.Duration
}

// Run tries rates until it finds the saturation point.
func (sw *Sweeper) Run(ctx context.Context, b *Bench, server *host.Server, args []string,
	dir string) (*report.Sweep, error) {
	out := &report.Sweep{AchievedMin: sw.Achieved,
		P99Max: float64(sw.P99) / float64(time.Millisecond), StepSeconds: sw.StepDuration.Seconds(),
		Environment: report.NewEnvironment(core.Version, dir)}
	try := func(length time.Duration) func(rate float64) (bool, error) {
		return func(rate float64) (bool, error) {
			if why, err := sw.checkRoom(ctx, b, server, rate, length, args); err != nil {
				return false, err
			} else if why != "" {
				out.Omit(rate, length.Seconds(), why)
				b.logf("sweep: skipped %.0f records/s for %v: %s", rate, length, why)
				return false, nil
			}
			result, err := b.measure(ctx, runSpec{server: server, allowEmpty: true,
				args: with(args, fmt.Sprintf("--rate=%.0f", rate), "--duration="+length.String())})
			if err != nil {
				return false, fmt.Errorf("at %.0f records/s: %w", rate, err)
			}
			step := out.Judge(rate, length.Seconds(), result)
			out.Environment.Broker = result.Environment.Broker
			verdict := "good"
			if !step.Good {
				verdict = step.Why
			}
			b.logf("sweep: %.0f records/s offered for %v, %.1f%% achieved: %s", rate, length,
				100*step.Achieved, verdict)
			return step.Good, nil
		}
	}
	search := rateSearch{From: sw.From, Precision: sw.Precision, StepsMax: sw.Steps}
	if sw.Scout == 0 {
		_, err := search.Find(try(sw.StepDuration))
		return out, err
	}
	found, err := search.Find(try(sw.Scout))
	if err == nil && found > 0 {
		_, err = confirmRate(found, confirmSteps*sw.Precision, confirmsMax, try(sw.StepDuration))
	}
	return out, err
}

// checkRoom explains why a step must be skipped if it would fill a local broker's disk.
func (sw *Sweeper) checkRoom(ctx context.Context, b *Bench, server *host.Server, rate float64,
	length time.Duration, args []string) (why string, err error) {
	if server.Data == "" {
		return "", nil
	}
	w, err := b.Workload(args)
	if err != nil {
		return "", err
	}
	needed := rate * length.Seconds() * float64(w.RecordBytes)
	if err := host.Quiet(ctx, server.Data); err != nil {
		// the last step's topic is deleted in the background
		return "", err
	}
	free, err := host.FreeBytes(server.Data)
	if err != nil {
		return "", err
	}
	if needed > float64(free)*sweepRoomShare {
		return fmt.Sprintf("it needs %.1f GB, but only %.1f GB is free", needed/1e9,
			float64(free)/1e9), nil
	}
	return "", nil
}
