package workload

import (
	"context"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
)

// watch calls do, shows its progress on a terminal, and records the client's and the server's
// resource use.
func (r *Run) watch(ctx context.Context, what string, tallies []*load.Tally,
	do func() error) error {
	count := func() (records, errors int64) {
		for _, t := range tallies {
			records += t.Records.Load()
			errors += t.Errors.Load()
		}
		return records, errors
	}
	defer report.StartProgress(report.Terminal(r.progress), what, count).Stop()
	metricsBefore := r.metrics(ctx)
	threadsBefore := r.threadsNow()
	before, serverBefore := report.CPUTime(), r.serverCPUTime()
	seconds := time.NewTicker(time.Second)
	defer seconds.Stop()
	timeline := report.RecordTimeline(seconds.C, r.Clock, func() int64 {
		records, _ := count()
		return records
	})
	r.began = r.Clock()
	err := do()
	r.usage = report.Usage{Timeline: timeline(), ResidentPeak: report.ResidentPeak(),
		CPUSeconds:          (report.CPUTime() - before).Seconds(),
		BrokerCPUSeconds:    (r.serverCPUTime() - serverBefore).Seconds(),
		BrokerThreadSeconds: make(map[string]float64)}
	for name, used := range r.threadsNow() {
		r.usage.BrokerThreadSeconds[name] = max(used-threadsBefore[name], 0).Seconds()
	}
	if after := r.metrics(ctx); metricsBefore != nil && after != nil {
		r.usage.BrokerResources = report.ResourcesBetween(metricsBefore, after)
	}
	return err
}

// metrics returns the broker's current metrics, or nil if they cannot be read. That does not fail
// the run.
func (r *Run) metrics(ctx context.Context) host.Page {
	if r.Admin == "" {
		return nil
	}
	page, err := host.ReadPage(ctx, r.Admin)
	if err != nil {
		return nil
	}
	return page
}

// threadsNow returns the CPU time of the server's threads so far, or nil if it is unknown.
func (r *Run) threadsNow() host.ThreadTimes {
	if r.ServerThreads == nil {
		return nil
	}
	return r.ServerThreads()
}

// serverCPUTime returns the server's CPU time so far, or 0 if it is unknown.
func (r *Run) serverCPUTime() time.Duration {
	if r.ServerCPUTime == nil {
		return 0
	}
	return r.ServerCPUTime()
}
