package main

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A client's command takes one of these modes as its fifth argument, and prints "MODE SECONDS".
const (
	modeKeyed   = "keyed"   // the time to send COUNT keyed messages, after a warmup with a quarter as many
	modeLatency = "latency" // the median time to a consumer, at 200 messages a second
)

// latencyMessages is the COUNT of modeLatency. The first half is a warmup.
const latencyMessages = 600

type wideWorkload struct {
	mode       string
	partitions uint32
}

// wideWorkloads starts with the latencies, because the broker is still busy for a while after a peak.
var wideWorkloads = []wideWorkload{{modeLatency, 128}, {modeLatency, 1000}, {modeKeyed, 128}, {modeKeyed, 1000}}

func (w wideWorkload) row(l language) string {
	return fmt.Sprintf("%s, %s, %d partitions", l.name, w.mode, w.partitions)
}

// appliesTo leaves out the latency of batch calls, because its messages are sent one at a time.
func (w wideWorkload) appliesTo(c client) bool {
	return w.mode == modeKeyed || !strings.Contains(c.name, "batch")
}

// declareWide is the suite that measures each client on topics with many partitions.
func declareWide(flags *flag.FlagSet) func(context.Context, *fixture) error {
	return declareLanguages(flags, language.measureWide)
}

// measureWide runs each workload once, on a new broker.
func (l language) measureWide(ctx context.Context, f *fixture, c client, records int64) error {
	broker, err := f.startPulseMQ(ctx)
	if err != nil {
		return err
	}
	witness, err := pulsemq.Connect(ctx, broker.Address)
	if err != nil {
		return err
	}
	defer witness.Close()
	address := broker.Kafka
	if c.native() {
		address = broker.Address
	}
	for _, w := range wideWorkloads {
		if !w.appliesTo(c) {
			continue
		}
		topic, count := fmt.Sprint(w.mode, w.partitions), records/4
		if w.mode == modeLatency {
			count = latencyMessages
		}
		if _, err := witness.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: topic, Partitions: w.partitions}); err != nil {
			return err
		}
		out, err := l.shell(ctx, fmt.Sprintln(c.command, address, topic, count, recordBytes, w.mode))
		if err != nil {
			return err
		}
		var seconds float64
		if _, err := fmt.Sscanf(out, w.mode+" %g", &seconds); err != nil {
			return fmt.Errorf("%s printed %q: %w", c.name, out, err)
		}
		if w.mode == modeLatency {
			f.record(w.row(l), c.name, report.UnitMillis, seconds*1000)
			continue
		}
		if err := checkStored(ctx, witness, topic, count+count/4); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		f.record(w.row(l), c.name, report.UnitRecords, float64(count)/seconds)
	}
	return nil
}

func wideBlock(r *results) string {
	var rows []row
	for _, l := range languages {
		for _, c := range l.clients {
			cells := map[string]row{}
			for _, w := range wideWorkloads {
				cell := ""
				if w.appliesTo(c) {
					cell = spread(r.figureOf(&r.wide, w.row(l), c.name))
				}
				cells[w.mode] = append(cells[w.mode], cell)
			}
			rows = append(rows, slices.Concat(row{l.title, c.name}, cells[modeKeyed], cells[modeLatency]))
		}
	}
	return table(row{"Language", "Client", "Keyed messages/s, 128 partitions", "1,000 partitions",
		"Time to the consumer (ms), 128 partitions", "1,000 partitions"}, rows...) +
		fmt.Sprintf("\n\nRuns per client: %d. %s", r.wide.Runs, r.measuredApart(r.wide.Environment))
}
