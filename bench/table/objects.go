package table

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/bench/workload"
)

// objectsBatchRecords is small enough for several batches to fit in one response.
const objectsBatchRecords = 100

// Metric names.
const (
	objectsSeries = "pulsemq_heap_objects_total"
	framesSeries  = "pulsemq_frames_received_total"
)

// allocation counts a broker's allocations and requests over a period.
type allocation struct{ objects, requests float64 }

// measureObjects counts the whole broker process's heap allocations per request.
func measureObjects(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	if broker.Admin == "" {
		return errors.New("the broker's admin port is unknown: pass --admin")
	}
	if err := t.fill(ctx, broker, fetchTopic, fetchPartitions, t.FetchBytes, "--durability=batch",
		fmt.Sprint("--batch-records=", objectsBatchRecords)); err != nil {
		return err
	}
	lasts := "--duration=" + t.Duration.String()
	sides := []struct {
		name       string
		args, warm []string // the warmup covers one-time allocations for files and buffers
	}{
		{figureBatches, with(batchArgs, "--durability=sync", lasts),
			with(batchArgs, "--durability=sync",
				"--records="+number(t.FetchBytes/fetchRecordBytes))},
		{figureSingles, with(singleArgs, "--durability=sync", lasts),
			with(singleArgs, "--durability=sync", lasts)},
		{figureFetch, []string{"consume", "--fetch-size=64KiB"},
			[]string{"consume", "--fetch-size=64KiB"}},
	}
	topics := []string{t.newTopic(), t.newTopic(), fetchTopic}
	for i, s := range sides {
		addCommand(row, s.args)
		if _, err := t.allocated(ctx, broker, with(s.warm, "--topic="+topics[i])); err != nil {
			return fmt.Errorf("%s: warm up: %w", s.name, err)
		}
	}
	for i, s := range sides {
		err := t.repeat(row, func() error {
			a, err := t.allocated(ctx, broker, with(s.args, "--topic="+topics[i]))
			if err == nil && a.requests == 0 {
				return fmt.Errorf("%s: the broker counted no requests", s.name)
			}
			row.Record(s.name, report.UnitObjects, a.objects/a.requests)
			return err
		})
		if err != nil {
			return err
		}
	}
	// Delete the topic only now, because background deletion allocates too.
	for _, topic := range topics {
		if err := t.deleteTopic(ctx, broker, topic); err != nil {
			return err
		}
	}
	return nil
}

// allocated measures one workload, minus the allocations of the scrape itself. It samples while the
// connections are open, to exclude one-time allocations for connections and topics.
func (t *Table) allocated(ctx context.Context, broker *host.Server, args []string) (allocation,
	error) {
	args = append(args[:len(args):len(args)], "--brokers", broker.Address)
	w, err := t.Workload(args)
	if err != nil {
		return allocation{}, err
	}
	var before, after host.Page // later requests belong to the read-back
	var cost float64
	var failed error
	w.ServerCPUTime = func() time.Duration {
		var err error
		switch {
		case before == nil:
			before, cost, err = pageObjects(ctx, broker)
		case after == nil:
			after, err = host.ReadPage(ctx, broker.Admin)
		}
		failed = errors.Join(failed, err)
		return 0
	}
	r, err := w.Open(ctx, t.Log)
	if err != nil {
		return allocation{}, err
	}
	result, _, err := r.Measure(ctx, args[0])
	if err == nil {
		err = workload.Judge(result)
	}
	if err = errors.Join(err, failed); err != nil {
		return allocation{}, err
	}
	return allocation{objects: max(after[objectsSeries]-before[objectsSeries]-cost, 0),
		requests: after[framesSeries] - before[framesSeries]}, nil
}

// pagesRead is the number of scrapes used to measure a scrape's cost.
const pagesRead = 5

// pageObjects scrapes the metrics several times, and returns the last result and the fewest
// allocations of any scrape. A scrape after a garbage collection has to reallocate its buffers.
func pageObjects(ctx context.Context, broker *host.Server) (last host.Page, cost float64,
	err error) {
	cost = math.Inf(1)
	for i := range pagesRead {
		page, err := host.ReadPage(ctx, broker.Admin)
		if err != nil {
			return nil, 0, err
		}
		if _, there := page[objectsSeries]; !there {
			return nil, 0, fmt.Errorf("the broker's metrics page has no %s", objectsSeries)
		}
		if i > 0 {
			cost = min(cost, page[objectsSeries]-last[objectsSeries])
		}
		last = page
	}
	return last, cost, nil
}
