package table

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/bench/fakes3"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// distant is the speed of the bucket in the row tiered-distant.
var distant = fakes3.Speed{FirstByte: 30 * time.Millisecond, BytesPerSecond: 80 << 20}

// measureUpload produces --fetch-size bytes as fast as it can. For a tiered topic, the time includes
// the wait for the last upload, so the result is the rate that uploads can sustain.
func measureUpload(ctx context.Context, t *Table, row *report.Row) error {
	var plain, uploaded, perGiB []float64
	for i := range t.Runs {
		// Each run has its own broker, because a deleted topic stays in the bucket for an hour.
		err := t.onSite(ctx, nil, func(s *site) error {
			rate, _, err := s.upload(ctx, nil)
			plain = append(plain, rate)
			return err
		})
		if err != nil {
			return err
		}
		err = t.onSite(ctx, nil, func(s *site) error {
			rate, sent, err := s.upload(ctx, tieredDefaults)
			uploaded, perGiB = append(uploaded, rate), append(perGiB, sent)
			return err
		})
		if err != nil {
			return err
		}
		t.progress(row, i, "%.1f MB/s untiered, %.1f MB/s tiered", plain[i], uploaded[i])
	}
	addRowCommand(row)
	addChecked(row, figureOfUntiered, report.UnitShare, ratios(uploaded, plain))
	row.Add("tiered", report.UnitBytes, uploaded, nil)
	row.Add("untiered", report.UnitBytes, plain, nil)
	addChecked(row, figureRequestsPerGiB, report.UnitRequests, perGiB)
	return nil
}

// upload fills a new topic, and returns the rate in MB/s and the requests to the bucket per GiB.
func (s *site) upload(ctx context.Context, config map[string]string) (rate, perGiB float64, err error) {
	topic := pulsemq.TopicSpec{Name: s.newTopic(), Partitions: tieredPartitions, Config: config}
	if err := s.create(ctx, topic); err != nil {
		return 0, 0, err
	}
	produce, err := s.prepare(ctx, s.filling(topic.Name, s.FetchBytes))
	if err != nil {
		return 0, 0, err
	}
	before, err := requests(ctx, s.server)
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	result, err := produce(ctx)
	if err == nil && config != nil {
		err = s.flush(ctx, topic.Name)
	}
	if err != nil {
		return 0, 0, err
	}
	rate = megabytes(result.Records*fetchRecordBytes) / time.Since(began).Seconds()
	after, err := requests(ctx, s.server)
	return rate, (after - before) / gibibytes(result), err
}

// measureReplay reads the same amount from the bucket and from the broker's disk.
func measureReplay(ctx context.Context, t *Table, row *report.Row) error {
	return t.onSite(ctx, nil, func(s *site) error {
		if err := s.createHistory(ctx, tieredPartitions, t.FetchBytes); err != nil {
			return err
		}
		err := s.createFilled(ctx, pulsemq.TopicSpec{Name: fetchTopic, Partitions: tieredPartitions}, t.FetchBytes)
		if err != nil {
			return err
		}
		var local, remote, perGiB []float64
		for i := range t.Runs {
			fromDisk, _, err := s.replay(ctx, fetchTopic)
			if err != nil {
				return err
			}
			fromBucket, sent, err := s.replay(ctx, historyTopic)
			if err != nil {
				return err
			}
			local, remote, perGiB = append(local, fromDisk), append(remote, fromBucket), append(perGiB, sent)
			t.progress(row, i, "%.1f MB/s from the disk, %.1f MB/s from the bucket", fromDisk, fromBucket)
		}
		addRowCommand(row)
		addChecked(row, figureOfLocal, report.UnitShare, ratios(remote, local))
		row.Add("from the bucket", report.UnitBytes, remote, nil)
		row.Add("from the disk", report.UnitBytes, local, nil)
		addChecked(row, figureRequestsPerGiB, report.UnitRequests, perGiB)
		return nil
	})
}

// emptyCaches restarts the broker and evicts its files, which include its default bucket, from the
// page cache. The site's admin client no longer works afterward.
func (s *site) emptyCaches() error {
	if err := errors.Join(s.server.Terminate(), s.server.DropCaches()); err != nil {
		return err
	}
	return s.server.Start()
}

// replay reads a topic that is in no cache, and returns the rate in MB/s and the requests to the
// bucket per GiB.
func (s *site) replay(ctx context.Context, topic string) (rate, perGiB float64, err error) {
	if err := s.emptyCaches(); err != nil {
		return 0, 0, err
	}
	consume, err := s.prepare(ctx, runSpec{server: s.server, keep: true,
		args: []string{"consume", "--topic=" + topic, "--connections=1"}})
	if err != nil {
		return 0, 0, err
	}
	before, err := requests(ctx, s.server)
	if err != nil {
		return 0, 0, err
	}
	result, err := consume(ctx)
	if err != nil {
		return 0, 0, err
	}
	after, err := requests(ctx, s.server)
	return result.MegabytesPerSecond, (after - before) / gibibytes(result), err
}

// measureDistantReplay compares a replay from a slow bucket with plain downloads from it.
func measureDistantReplay(ctx context.Context, t *Table, row *report.Row) error {
	return t.onFakeS3(ctx, distant, func(s *site, bucket *fakes3.Server) error {
		if err := s.createHistory(ctx, 1, t.FetchBytes/maintenanceShare); err != nil {
			return err
		}
		var raw, replayed, perGiB []float64
		for i := range t.Runs {
			downloaded, err := download(ctx, bucket, t.Duration)
			if err != nil {
				return err
			}
			rate, sent, err := s.replay(ctx, historyTopic)
			if err != nil {
				return err
			}
			raw, replayed, perGiB = append(raw, downloaded), append(replayed, rate), append(perGiB, sent)
			t.progress(row, i, "%.1f MB/s raw, %.1f MB/s through the broker", downloaded, rate)
		}
		addRowCommand(row)
		addChecked(row, figureOfDownloads, report.UnitShare, ratios(replayed, raw))
		row.Add("from the bucket", report.UnitBytes, replayed, nil)
		row.Add("four parallel GETs of 4 MiB", report.UnitBytes, raw, nil)
		addChecked(row, figureRequestsPerGiB, report.UnitRequests, perGiB)
		return nil
	})
}

// download keeps four GETs of 4 MiB in flight, and returns their rate in MB/s.
func download(ctx context.Context, bucket *fakes3.Server, duration time.Duration) (float64, error) {
	const parallel, key = 4, "baseline"
	bucket.Put(key, make([]byte, 4<<20))
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: parallel}}
	defer client.CloseIdleConnections()
	get := func() (int64, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, bucket.URL(key), nil)
		if err != nil {
			return 0, err
		}
		response, err := client.Do(request)
		if err != nil {
			return 0, err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return 0, fmt.Errorf("download the baseline: %s", response.Status)
		}
		return io.Copy(io.Discard, response.Body)
	}
	var (
		running sync.WaitGroup
		rates   [parallel]float64
		errs    [parallel]error
	)
	for i := range parallel {
		running.Go(func() {
			var bytes, n int64
			began := time.Now()
			for errs[i] == nil && (bytes == 0 || time.Since(began) < duration) {
				n, errs[i] = get()
				bytes += n
			}
			rates[i] = megabytes(bytes) / time.Since(began).Seconds()
		})
	}
	running.Wait()
	return sum(rates[:]), errors.Join(errs[:]...)
}
