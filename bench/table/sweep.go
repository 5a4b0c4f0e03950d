package table

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/bench/chart"
	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/knee"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// confirmsMax is how many rates are tried at full length after scouting, and confirmSteps how
	// many times the precision lies between them: each takes long.
	confirmsMax  = 6
	confirmSteps = 2

	// sweepRoomShare is how much of the disk's free room a step may fill.
	sweepRoomShare = 0.8
)

// Sweeper looks for the knee: the highest rate that lasts.
type Sweeper struct {
	From         float64       // the first rate, in records a second
	Precision    float64       // how far a bad rate may be above the knee, as a share
	Steps        int           // rates that are tried at most
	Achieved     float64       // share of what was offered that a good step gets through
	P99          time.Duration // what the p99 of a good step stays under
	StepDuration time.Duration // that the knee has to last
	// of a step that looks for the neighbourhood of the knee; 0: every step is as long as the knee
	// has to last
	Scout time.Duration
}

// Run tries rates until the knee is found.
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
				b.logf("sweep: %.0f records/s for %v skipped: %s", rate, length, why)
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
	search := knee.Search{From: sw.From, Precision: sw.Precision, StepsMax: sw.Steps}
	if sw.Scout == 0 {
		_, err := search.Find(try(sw.StepDuration))
		return out, err
	}
	found, err := search.Find(try(sw.Scout))
	if err == nil && found > 0 {
		_, err = knee.Confirm(found, confirmSteps*sw.Precision, confirmsMax, try(sw.StepDuration))
	}
	return out, err
}

// checkRoom says why a step cannot be: it would fill the disk of a broker that was started here,
// and measure a full disk.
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

// CurveOf draws the steps of a sweep by their rate.
func CurveOf(s *report.Sweep) chart.Curve {
	curve := chart.Curve{Title: "Latency by throughput", Knee: s.Knee, Bound: s.P99Max}
	if at := slices.IndexFunc(s.Steps,
		func(step report.Step) bool { return step.Result.Latency != nil }); at >= 0 {
		load := &s.Steps[at].Result.Workload
		curve.Title = fmt.Sprintf("Latency by throughput: %d B x %.0f per batch, %d partitions, %s",
			load.RecordBytes, load.BatchRecords, load.Partitions, load.Durability)
	}
	for _, step := range s.Steps {
		if l := step.Result.Latency; l != nil {
			curve.Points = append(curve.Points,
				chart.Point{Rate: step.Offered * step.Achieved,
					Latency: [3]float64{l.P50, l.P99, l.P999}})
		}
	}
	slices.SortFunc(curve.Points, func(a, b chart.Point) int { return cmp.Compare(a.Rate, b.Rate) })
	return curve
}
