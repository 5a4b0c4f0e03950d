package table

import (
	"context"
	"fmt"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/scheduled"
)

// scheduledRate is how many messages are due per second in the scheduled-accuracy row.
const scheduledRate = 50_000

// measureScheduledBacklog measures a broker with many pending messages.
func measureScheduledBacklog(ctx context.Context, t *Table, row *report.Row) error {
	row.Workload = fmt.Sprintf("%d messages scheduled over a day, then kill -9", t.ScheduledMessages)
	var resident, disk, restart, rate []float64
	for i := range t.Runs {
		var b scheduled.Backlog
		err := t.onOwnBroker(nil, func(broker *host.Server) (err error) {
			b, err = scheduled.MeasureBacklog(ctx, broker, t.ScheduledMessages)
			return err
		})
		if err != nil {
			return err
		}
		resident = append(resident, megabytes(b.ResidentBytes))
		disk = append(disk, megabytes(b.DiskBytes))
		restart = append(restart, b.Restart.Seconds())
		rate = append(rate, float64(t.ScheduledMessages)/b.Sending.Seconds())
		t.progress(row, i, "%.1f MB resident, delivery resumed after %.2f s", resident[i], restart[i])
	}
	row.Commands = append(row.Commands, commandLine([]string{"table", "--rows=" + row.Name,
		fmt.Sprintf("--scheduled-messages=%d", t.ScheduledMessages)}))
	row.Add(figureResident, report.UnitMemory, resident, nil)
	row.Add("disk space", report.UnitMemory, disk, nil)
	row.Add(figureResumed, report.UnitSeconds, restart, thresholdOf(row.Name, figureResumed))
	row.Add("scheduling", report.UnitRecords, rate, nil)
	return nil
}

// measureScheduledAccuracy measures how late a consumer receives scheduled messages.
func measureScheduledAccuracy(ctx context.Context, t *Table, row *report.Row) error {
	count := max(int(scheduledRate*t.Duration.Seconds()), 1)
	var p50, p99, longest []float64
	for i := range t.Runs {
		var a scheduled.Accuracy
		err := t.onOwnBroker(nil, func(broker *host.Server) (err error) {
			a, err = scheduled.MeasureAccuracy(ctx, broker.Address, count, t.Duration/2, t.Duration)
			return err
		})
		if err != nil {
			return err
		}
		if a.SentLate {
			row.Notes = append(row.Notes, fmt.Sprintf(
				"run %d: messages were due before all were sent, which inflates the delays", i+1))
		}
		l := report.LatencyOf(a.Delays)
		p50, p99, longest = append(p50, l.P50), append(p99, l.P99), append(longest, l.Max)
		t.progress(row, i, "p50 %.1f ms, p99 %.1f ms", l.P50, l.P99)
	}
	row.Commands = append(row.Commands, commandLine([]string{"table", "--rows=" + row.Name}))
	row.Add("p50", report.UnitMillis, p50, nil)
	row.Add(figureP99, report.UnitMillis, p99, thresholdOf(row.Name, figureP99))
	row.Add("max", report.UnitMillis, longest, nil)
	return nil
}
