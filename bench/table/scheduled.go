package table

import (
	"context"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// scheduledRate is how many messages are due per second in the scheduled-accuracy row.
const scheduledRate = 50_000

// measureScheduledBacklog schedules messages over a day, and then kills and restarts the broker.
func measureScheduledBacklog(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	count := t.ScheduledMessages
	row.Workload = fmt.Sprintf("%d messages scheduled over a day, then kill -9", count)
	setRowCommand(row, fmt.Sprint("--scheduled-messages=", count))
	client, err := connectAndCreate(ctx, broker.Address, 0)
	if err != nil {
		return err
	}
	defer client.Close()
	began := time.Now()
	if err := (schedule{count, began.Add(time.Hour), 24 * time.Hour}).send(ctx, client); err != nil {
		return err
	}
	sending := time.Since(began)
	stored, err := client.Admin().AwaitLeaders(ctx, proto.ScheduleTopic(scheduledTopic))
	if err != nil {
		return err
	}
	usage, _ := broker.Usage(ctx)
	client.Close()
	resumed, err := resumeDelivery(ctx, broker, count)
	row.Record(figureResident, report.UnitMemory, megabytes(usage.Resident))
	row.Record("disk space", report.UnitMemory, megabytes(int64(stored.Partitions[0].SizeBytes)))
	row.Record(figureResumed, report.UnitSeconds, resumed.Seconds())
	row.Record("scheduling", report.UnitRecords, float64(count)/sending.Seconds())
	return err
}

// resumeDelivery returns the time from kill -9 until a new message is delivered, which requires the
// broker to have loaded its schedule. It checks that count messages are still pending.
func resumeDelivery(ctx context.Context, broker *host.Server, count int) (time.Duration, error) {
	if err := broker.Kill(); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := broker.Start(); err != nil {
		return 0, err
	}
	client, err := pulsemq.Connect(ctx, broker.Address)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	probe := schedule{count: 1, from: time.Now()}
	if err := probe.send(ctx, client); err != nil {
		return 0, err
	}
	if _, err := probe.receive(ctx, client, func(int) {}); err != nil {
		return 0, err
	}
	// The probe may still count as pending just after it has been received.
	for took := time.Since(began); ; time.Sleep(20 * time.Millisecond) {
		left, err := client.Admin().DescribeScheduled(ctx, scheduledTopic, 0, nil)
		if err != nil || left.Waiting == int64(count) {
			return took, err
		}
		if time.Since(began) > took+30*time.Second {
			return 0, fmt.Errorf("%d of %d messages are pending after the restart", left.Waiting, count)
		}
	}
}

// measureScheduledAccuracy measures how late a consumer receives messages that become due evenly
// over --duration. Half of that time before is for sending them.
func measureScheduledAccuracy(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	client, err := connectAndCreate(ctx, broker.Address, 0)
	if err != nil {
		return err
	}
	defer client.Close()
	s := schedule{max(int(scheduledRate*t.Duration.Seconds()), 1), time.Now().Add(t.Duration / 2), t.Duration}
	if err := s.send(ctx, client); err != nil {
		return err
	}
	if time.Now().After(s.from) {
		row.Notes = append(row.Notes, fmt.Sprintf(
			"run %d: messages were due before all were sent, which inflates the delays", nextRun(row)))
	}
	l, err := s.receive(ctx, client, func(int) {})
	if err == nil {
		row.Record("p50", report.UnitMillis, l.P50)
		row.Record(figureP99, report.UnitMillis, l.P99)
		row.Record("max", report.UnitMillis, l.Max)
	}
	return err
}
