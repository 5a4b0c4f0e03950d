package table

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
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
	return t.repeat(row, func() (err error) {
		var rates [2]float64
		var perGiB float64
		// Each run has its own broker, because a deleted topic stays in the bucket for an hour.
		for i, config := range []map[string]string{nil, tieredDefaults} {
			err = cmp.Or(err, t.onDeployment(ctx, nil, func(s *deployment) (err error) {
				rates[i], perGiB, err = s.upload(ctx, config)
				return err
			}))
		}
		recordTransfer(row, figureOfUntiered, "tiered", "untiered", rates[1], rates[0], perGiB)
		return err
	})
}

// recordTransfer records a rate in MB/s, its baseline and their ratio, and the requests to the bucket.
func recordTransfer(row *report.Row, ratioName, rateName, baselineName string, rate, baseline, perGiB float64) {
	row.Record(ratioName, report.UnitShare, rate/baseline)
	row.Record(rateName, report.UnitBytes, rate)
	row.Record(baselineName, report.UnitBytes, baseline)
	row.Record(figureRequestsPerGiB, report.UnitRequests, perGiB)
}

// upload fills a new topic, and returns the rate in MB/s and the requests to the bucket per GiB.
func (s *deployment) upload(ctx context.Context, config map[string]string) (rate, perGiB float64, err error) {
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
	return t.onDeployment(ctx, nil, func(s *deployment) error {
		if err := s.createHistory(ctx, tieredPartitions, t.FetchBytes); err != nil {
			return err
		}
		err := s.createFilled(ctx, pulsemq.TopicSpec{Name: fetchTopic, Partitions: tieredPartitions}, t.FetchBytes)
		if err != nil {
			return err
		}
		return t.repeat(row, func() error {
			local, _, localErr := s.replay(ctx, fetchTopic)
			remote, perGiB, remoteErr := s.replay(ctx, historyTopic)
			recordTransfer(row, figureOfLocal, "from the bucket", "from the disk", remote, local, perGiB)
			return cmp.Or(localErr, remoteErr)
		})
	})
}

// replay reads a topic that is in no cache, and returns the rate in MB/s and the requests to the
// bucket per GiB. It restarts the broker, so the site's admin client no longer works afterward.
func (s *deployment) replay(ctx context.Context, topic string) (rate, perGiB float64, err error) {
	if err := s.server.RestartCold(); err != nil {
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
	return t.onFakeS3(ctx, distant, func(s *deployment, bucket *fakes3.Server) error {
		if err := s.createHistory(ctx, 1, t.FetchBytes/maintenanceShare); err != nil {
			return err
		}
		return t.repeat(row, func() error {
			raw, rawErr := download(ctx, bucket, t.Duration)
			rate, perGiB, err := s.replay(ctx, historyTopic)
			recordTransfer(row, figureOfDownloads, "from the bucket", "four parallel GETs of 4 MiB", rate, raw, perGiB)
			return cmp.Or(rawErr, err)
		})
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
	var rates [parallel]float64
	err := concurrently(ctx, parallel, parallel, func(i int) (err error) {
		var bytes, n int64
		began := time.Now()
		for ; err == nil && (bytes == 0 || time.Since(began) < duration); bytes += n {
			n, err = get()
		}
		rates[i] = megabytes(bytes) / time.Since(began).Seconds()
		return err
	})
	return sum(rates[:]), err
}
