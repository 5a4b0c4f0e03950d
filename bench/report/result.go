package report

import (
	"io"
	"time"

	"github.com/pulsemq/pulsemq/bench/ledger"
)

// Workload describes a run, with all defaults filled in.
type Workload struct {
	Command    string `json:"command"` // produce, consume or e2e
	Client     string `json:"client"`  // raw or sdk
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	CountOnly  bool   `json:"count_only,omitempty"` // nothing was read back
	Durability string `json:"durability"`           // the topic's setting
	// the lowest durability in any acknowledgment; empty if there was none
	Reached      string  `json:"durability_reached"`
	Acks         string  `json:"acks,omitempty"` // of what was sent
	RecordBytes  int     `json:"record_bytes"`   // value of each record
	BatchRecords float64 `json:"batch_records"`  // effective: the mean
	BatchBytes   float64 `json:"batch_bytes"`    // effective: the mean, as sent and stored
	// effective: none if compression saved nothing
	Compression string `json:"compression"`
	Connections int    `json:"connections"`         // raw
	InFlight    int    `json:"in_flight,omitempty"` // requests of each connection
	Producers   int    `json:"producers,omitempty"` // sdk
	Consumers   int    `json:"consumers,omitempty"` // sdk
	Group       string `json:"group,omitempty"`     // the consumer group
	Queue       string `json:"queue,omitempty"`     // the queue group
	// requested records per second; 0 is unlimited
	Rate      float64 `json:"rate"`
	LatencyOf string  `json:"latency_of"` // what latency_ms measures
}

// Result is the result of a run. Scripts rely on its JSON form.
type Result struct {
	RecordsPerSecond float64 `json:"records_per_second"`
	// 1 MB is a million bytes of record values, or of whole batches if the values are unknown.
	MegabytesPerSecond float64 `json:"megabytes_per_second"`
	// null if there were no responses
	Latency *Latency `json:"latency_ms"`
	// of an end-to-end run
	ProduceLatency *Latency         `json:"produce_latency_ms,omitempty"`
	Errors         int64            `json:"errors"` // rejected requests
	ErrorsByCode   map[string]int64 `json:"errors_by_code,omitempty"`
	// StoredAfterTimeout counts the unacknowledged records that timed-out requests account for, with CountOnly.
	StoredAfterTimeout int64          `json:"stored_after_timeout,omitempty"`
	Verified           ledger.Verdict `json:"verified"`
	// why the run ended early; the results cover the time until then, and are not verified
	Failure string `json:"failure,omitempty"`
	// the first locations of corrupt or missing data
	Corruptions []string `json:"damages,omitempty"`
	Records     int64    `json:"records"`
	Requests    int64    `json:"requests,omitempty"`
	// requests that were due and could not be sent in time
	Unsent int64 `json:"unsent"`
	// set if most of the latency passed before the requests were sent
	Limited *Limit `json:"limited,omitempty"`
	// records that were read but not sent by pulsebench
	ForeignRecords int64   `json:"foreign_records"`
	Seconds        float64 `json:"seconds"`
	Usage
	ReadBack    *ReadBack   `json:"read_back,omitempty"`
	Workload    Workload    `json:"workload"`
	Environment Environment `json:"environment"`
}

// Usage is the resource use during the measured part of a run.
type Usage struct {
	// pulsebench's own CPU time
	CPUSeconds float64 `json:"cpu_seconds"`
	// the broker's CPU time, if available
	BrokerCPUSeconds float64    `json:"broker_cpu_seconds,omitempty"`
	ResidentPeak     int64      `json:"resident_peak_bytes"` // of pulsebench itself
	BrokerResources  *Resources `json:"broker_resources,omitempty"`
	Timeline         Timeline   `json:"records_by_second,omitempty"`
	// the broker's CPU time by thread name, if pulsebench started the broker
	BrokerThreadSeconds map[string]float64 `json:"broker_thread_cpu_seconds,omitempty"`
}

// ReadBack is how fast the log was read to verify it.
type ReadBack struct {
	Records            int64   `json:"records"`
	Seconds            float64 `json:"seconds"`
	RecordsPerSecond   float64 `json:"records_per_second"`
	MegabytesPerSecond float64 `json:"megabytes_per_second"`
}

// NewReadBack computes the rates.
func NewReadBack(records, bytes int64, took time.Duration) *ReadBack {
	r := &ReadBack{Records: records, Seconds: took.Seconds()}
	r.RecordsPerSecond, r.MegabytesPerSecond = rates(records, bytes, took)
	return r
}

// SetRates fills in how fast the run was.
func (r *Result) SetRates(records, bytes int64, took time.Duration) {
	r.Records, r.Seconds = records, took.Seconds()
	r.RecordsPerSecond, r.MegabytesPerSecond = rates(records, bytes, took)
}

func rates(records, bytes int64, took time.Duration) (perSecond, megabytes float64) {
	if took <= 0 {
		return 0, 0
	}
	return float64(records) / took.Seconds(), float64(bytes) / 1e6 / took.Seconds()
}

// WriteJSON writes the result as one object.
func (r *Result) WriteJSON(w io.Writer) error { return writeJSON(w, r) }
