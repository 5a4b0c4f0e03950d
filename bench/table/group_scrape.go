package table

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	scrapeConcurrent = 16 // groups that commit concurrently

	// scrapeStaleMax is how long the metrics may take to reflect a change.
	scrapeStaleMax = 30 * time.Second
)

// measureScrape measures /metrics after many groups have committed to many partitions. Each run is one
// scrape.
func measureScrape(ctx context.Context, t *Table, row *report.Row) error {
	partitions, groups, each := t.IdlePartitions, max(t.IdlePartitions/10, 1), min(t.IdlePartitions, 100)
	row.Workload = fmt.Sprintf("/metrics with %d partitions, and %d groups that each have offsets in %d partitions",
		partitions, groups, each)
	setRowCommand(row, fmt.Sprint("--idle-partitions=", partitions))
	return t.withClient(ctx, nil, func(broker *host.Server, client *pulsemq.Client) error {
		err := createAndSend(ctx, client, pulsemq.TopicSpec{Name: groupsTopic, Partitions: uint32(partitions)}, partitions,
			func(i int) *pulsemq.Message {
				return &pulsemq.Message{Partition: pulsemq.PartitionNumber(uint32(i)), Value: []byte("x")}
			})
		if err != nil {
			return err
		}
		err = concurrently(ctx, scrapeConcurrent, groups, func(i int) error {
			offsets := make(map[uint32]int64, each)
			for k := range each {
				offsets[uint32((i*each+k)%partitions)] = 0
			}
			return client.Admin().SeekGroup(ctx, fmt.Sprintf("group-%05d", i), groupsTopic, offsets, false)
		})
		var took []float64
		// The broker caches the metrics for a second. Scrapes that lack some commits don't count.
		for deadline := time.Now().Add(scrapeStaleMax); err == nil; err = sleep(ctx, 1100*time.Millisecond) {
			began := time.Now()
			text, err := host.Get(ctx, broker.Admin, "/metrics")
			elapsed := time.Since(began)
			page, parseErr := host.ParsePage(bytes.NewReader(text))
			if err = cmp.Or(err, parseErr); err != nil {
				return err
			}
			if lag := page["pulsemq_group_lag_records"]; lag == float64(groups*each) {
				took = append(took, report.Millis(elapsed))
				t.logf("%s: %v for %.1f MB of metrics with %d lag series", row.Name, elapsed, megabytes(int64(len(text))),
					bytes.Count(text, []byte("\npulsemq_group_lag_records{")))
			} else if time.Now().After(deadline) {
				return fmt.Errorf("the lag is %.0f records, want %d", lag, groups*each)
			}
			if len(took) == t.Runs {
				row.Record(figureScrape, report.UnitMillis, slices.Max(took))
				return nil
			}
		}
		return err
	})
}
