package table

import (
	"context"

	"github.com/pulsemq/pulsemq/bench/report"
)

// lightArgs is a light load: 1,000 single messages a second, with one consumer.
var lightArgs = []string{"e2e", "--record-size=256", "--batch-records=1", "--connections=1",
	"--in-flight=256", "--partitions=1", "--durability=sync", "--rate=1000"}

// measureLightLoad measures the broker's CPU use under a light load.
func measureLightLoad(ctx context.Context, t *Table, row *report.Row) error {
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	row.Commands = append(row.Commands, commandLine(with(lightArgs, durationArgs(t.Duration)...)))
	results, err := t.repeat(row, runSpec{server: broker, args: lightArgs},
		func(s runSpec) (*report.Result, error) { return t.measure(ctx, s) })
	if err != nil {
		return err
	}
	if t.Brokers == "" || t.Admin != "" { // otherwise the CPU time is unknown
		row.Add(figureCPU, report.UnitCores,
			each(results, func(r *report.Result) float64 { return cores(r.BrokerCPUSeconds, r) }),
			thresholdOf(row.Name, figureCPU))
	}
	latencies(row, results)
	brokerCPU(row, results)
	return broker.Stop()
}
