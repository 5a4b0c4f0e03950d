package groups

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Scrape measures /metrics after many groups have committed to many partitions.
type Scrape struct {
	Partitions, Groups int
	Each               int // partitions that each group commits to
	Pages              int // number of scrapes, one per second
}

const (
	scrapeTopic      = "t"
	scrapeConcurrent = 16 // groups that commit concurrently

	// scrapeStaleMax is how long the metrics may take to reflect all commits. Scrapes that don't
	// reflect them yet are repeated.
	scrapeStaleMax = 30 * time.Second
)

// Run measures a broker that has no topics yet. It returns the duration of the slowest scrape.
func (s *Scrape) Run(ctx context.Context, b *Broker, logf Logf) (worst time.Duration, err error) {
	client, err := b.connect(ctx)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	if _, err := client.Admin().CreateTopic(ctx,
		pulsemq.TopicSpec{Name: scrapeTopic, Partitions: uint32(s.Partitions)}); err != nil {
		return 0, err
	}
	if err := s.fill(ctx, client); err != nil {
		return 0, err
	}
	err = each(ctx, scrapeConcurrent, s.Groups, func(i int) error {
		offsets := make(map[uint32]int64, s.Each)
		for k := range s.Each {
			offsets[uint32((i*s.Each+k)%s.Partitions)] = 0
		}
		return client.Admin().SeekGroup(ctx, fmt.Sprintf("group-%05d", i), scrapeTopic, offsets,
			false)
	})
	if err != nil {
		return 0, err
	}
	var took []time.Duration
	var bytes, series, groups int
	lag, want := 0.0, float64(s.Groups*s.Each)
	for deadline := time.Now().Add(scrapeStaleMax); ; {
		began := time.Now()
		page, err := b.Page(ctx, "/metrics")
		if err != nil {
			return 0, err
		}
		elapsed := time.Since(began)
		bytes, series, groups = len(page), 0, 0
		for line := range strings.Lines(string(page)) {
			if !strings.HasPrefix(line, "#") {
				series++
			}
			if strings.HasPrefix(line, "pulsemq_group_lag_records{") {
				groups++
			}
		}
		lag = page.sum("pulsemq_group_lag_records")
		if lag == want {
			took = append(took, elapsed)
		} else if time.Now().After(deadline) {
			return 0, fmt.Errorf("the lag is %.0f records, want %.0f", lag, want)
		}
		if len(took) >= max(s.Pages, 1) {
			break
		}
		select {
		case <-time.After(1100 * time.Millisecond):
			// The broker caches the metrics for a second.
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	slices.Sort(took)
	logf("%d partitions, %d groups with commits in %d partitions each: %.1f MB of metrics, %d series (%d for lag), total lag %.0f records; scrape time p50 %v max %v",
		s.Partitions, s.Groups, s.Each, float64(bytes)/1e6, series, groups, lag,
		took[len(took)/2].Round(100*time.Microsecond),
		took[len(took)-1].Round(100*time.Microsecond))
	return took[len(took)-1], nil
}

// fill sends one record to each partition.
func (s *Scrape) fill(ctx context.Context, client *pulsemq.Client) error {
	producer, err := client.NewProducer()
	if err != nil {
		return err
	}
	var mu sync.Mutex
	var failed error
	for i := range s.Partitions {
		message := &pulsemq.Message{Topic: scrapeTopic,
			Partition: pulsemq.PartitionNumber(uint32(i)), Value: []byte("x")}
		err := producer.SendAsync(ctx, message, func(_ pulsemq.Result, err error) {
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = err
			}
		})
		if err != nil {
			return err
		}
	}
	if err := producer.Close(ctx); err != nil {
		return err
	}
	return failed
}
