package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/pulsemq/pulsemq/bench/report"
)

// iggyReport holds the fields that are read from iggy-bench's report.json.
type iggyReport struct {
	Server struct {
		Messages int64  `json:"messages_count"`
		Version  string `json:"iggy_server_version"`
	} `json:"server_stats"`
	Groups []struct {
		Summary struct {
			P999 float64 `json:"average_p999_latency_ms"` // the mean over producers
		}
		Latency struct {
			Percentiles struct { // over all requests
				P50 float64 `json:"p50_ms"`
				P99 float64 `json:"p99_ms"`
			}
		} `json:"latency_distribution"`
		Rates struct {
			Points []struct {
				Second float64 `json:"time_s"`
				Value  float64
			}
		} `json:"avg_throughput_msg_ts"`
	} `json:"group_metrics"`
	Producers []struct {
		Summary struct {
			Seconds  float64 `json:"total_time_secs"`
			Messages int64   `json:"total_messages"`
		}
	} `json:"individual_metrics"`
}

// parseIggyReport also returns the server's message count. Each producer has its own clock, so the
// rates are summed only if the producers finish together. Otherwise, the rate is the total number
// of messages divided by the slowest producer's time.
func parseIggyReport(text []byte, endTogether bool) (o Outcome, stored int64, _ error) {
	var r iggyReport
	if err := json.Unmarshal(text, &r); err != nil {
		return Outcome{}, 0, fmt.Errorf("iggy-bench's report: %w", err)
	}
	rate, shortest := 0.0, math.Inf(1)
	for _, p := range r.Producers {
		if p.Summary.Seconds <= 0 {
			continue // the others sent everything before it started
		}
		rate += float64(p.Summary.Messages) / p.Summary.Seconds
		shortest = min(shortest, p.Summary.Seconds)
		o.Acked += p.Summary.Messages
		o.Took = max(o.Took, fromMillis(1000*p.Summary.Seconds))
	}
	if len(r.Groups) != 1 || o.Acked == 0 || o.Took == 0 ||
		r.Groups[0].Latency.Percentiles.P50 == 0 {
		return Outcome{}, 0, errors.New("iggy-bench's report lacks messages, times or " +
			"latencies; bench/peers/README.md names the version that is known to work")
	}
	if endTogether {
		o.Took = fromMillis(1000 * float64(o.Acked) / rate)
	}
	group := r.Groups[0]
	o.setLatency(&report.Latency{P50: group.Latency.Percentiles.P50,
		P99: group.Latency.Percentiles.P99, P999: group.Summary.P999})
	o.BySecond = make([]float64, int(shortest)) // while all producers were sending
	for _, p := range group.Rates.Points {
		if at := int(p.Second); at >= 0 && at < len(o.BySecond) {
			o.BySecond[at] = p.Value
		}
	}
	o.Version = "Apache Iggy " + r.Server.Version
	return o, r.Server.Messages, nil
}
