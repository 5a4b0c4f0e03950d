package workload

import (
	"fmt"

	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/proto"
)

// result returns a result with the fields that are common to all commands.
func (r *Run) result(command string) *report.Result {
	result := &report.Result{Environment: r.Environment}
	result.Environment.Broker = report.NewBroker(r.Brokers, &r.topic.Hello, r.topic.Configs)
	result.Environment.Broker.Settings = r.settings
	result.Workload = report.Workload{
		Command: command, Client: "raw", Topic: r.topic.Name, Partitions: len(r.topic.Partitions),
		Durability: r.topic.Config(proto.TopicConfigDurability), RecordBytes: r.RecordBytes,
		Compression: r.Codec.String(), Rate: r.Rate, Replicas: int(r.topic.Replicas),
	}
	if r.SDK {
		result.Workload.Client = "sdk"
	} else {
		result.Workload.Connections, result.Workload.InFlight = r.Connections, r.InFlight
	}
	return result
}

// rejections adds the rejected and unsent requests.
func rejections(result *report.Result, t *load.Tally) {
	result.Errors += t.Errors.Load()
	result.Unsent += t.Unsent
	for code, n := range t.ByCode {
		if result.ErrorsByCode == nil {
			result.ErrorsByCode = make(map[string]int64)
		}
		result.ErrorsByCode[code.String()] += n
	}
}

// sent adds the details of the produced records.
func (r *Run) sent(result *report.Result, t *load.Tally) {
	rejections(result, t)
	result.Requests = t.Requests
	result.Limited = report.LimitOf(t.Latency, t.WindowDelay, t.CPUDelay)
	result.Workload.Acks = r.Acks.String()
	if t.Requests > 0 && r.Acks != proto.AcksNone {
		result.Workload.Reached = t.Durability.String()
	}
	if r.template != nil {
		result.Workload.BatchRecords = float64(r.BatchRecords)
		result.Workload.BatchBytes = float64(r.template.BatchBytes())
		result.Workload.Compression = r.template.Codec().String()
	} else {
		result.Workload.Producers = r.Producers
	}
}

// received adds the details of the records that were consumed.
func (r *Run) received(result *report.Result, t *load.Tally) {
	rejections(result, t)
	batches(result, t)
	if r.SDK {
		result.Workload.Consumers, result.Workload.Group, result.Workload.Queue = r.Consumers, r.Group, r.Queue
	}
}

// batches adds the mean size of the batches that were read, which shows how the Go SDK batched its
// records.
func batches(result *report.Result, t *load.Tally) {
	if t.Batches > 0 && result.Workload.BatchRecords == 0 {
		result.Workload.BatchRecords = float64(t.Records.Load()) / float64(t.Batches)
		result.Workload.BatchBytes = float64(t.Bytes) / float64(t.Batches)
	}
}

// Judge returns an error if verification failed or no records were transferred.
func Judge(result *report.Result) error {
	switch {
	case !result.Verified.Clean():
		return fmt.Errorf("the log does not match the acknowledged records: %v", result.Verified)
	case result.Records == 0:
		return fmt.Errorf("no records were transferred; %d requests were rejected", result.Errors)
	}
	return nil
}
