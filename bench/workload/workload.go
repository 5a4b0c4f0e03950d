// Package workload runs one load against a broker, measures it, and verifies that every
// acknowledged record was stored. It uses raw connections or the Go SDK.
//
//	workload.go  a run's options
//	run.go       its topic, senders and readers
//	produce.go   sending and reading back
//	consume.go   reading a topic
//	endtoend.go  sending and reading at the same time
//	usage.go     resource use during the run
//	offsets.go   end offsets
//	result.go    the result
package workload

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/payload"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Workload holds a run's options. pulsebench validates them beforehand.
type Workload struct {
	Brokers string // HOST:PORT,...
	Admin   string // the admin port; empty if unknown
	SDK     bool   // through the Go client

	TopicName string
	// 0 uses the topic's value or the broker's default. The same applies to Replicas and
	// Durability.
	Partitions uint32
	Replicas   uint16
	Durability string

	RecordBytes  int
	BatchRecords int
	Codec        proto.Codec
	Acks         proto.Acks
	FetchBytes   int // 0: the default

	Rate         float64       // records per second; 0 is unlimited
	Duration     time.Duration // 0: Records end the run
	Records      int64
	Until        context.Context // ends raw sending early, without an error; may be nil
	NeedAck      bool            // see load.SenderSpec
	ReadDuration time.Duration   // limits reading a topic; 0 reads to the end

	Connections int // raw load
	InFlight    int

	Producers          int // with the Go SDK
	Consumers          int
	Group              string // consumer group to join
	Queue              string // queue group to join
	Prefetch           int
	Reuse              bool
	ClientBatchRecords int // 0 uses the SDK's default
	ClientInFlight     int

	ID          payload.Run // which each record carries
	Clock       load.Clock
	Environment report.Environment

	CountOnly  bool // verify by offsets instead of reading the records back
	NoReadBack bool // the server stores nothing
	// ServerCPUTime is called just before and after the measured phase. It is nil if the CPU time
	// is unavailable.
	ServerCPUTime func() time.Duration
	// the same by thread
	ServerThreads func() host.ThreadTimes
}

// Begin gives the workload a unique ID and a clock. The report shows the file system of the given
// data directory.
func (w *Workload) Begin(dataDir string) {
	var id [8]byte
	_, _ = rand.Read(id[:]) // it never fails
	w.ID = payload.Run(binary.BigEndian.Uint64(id[:]))
	w.Clock = load.NewClock()
	w.Environment = report.NewEnvironment(core.Version, dataDir)
}

// topicSpec describes the requested topic.
func (w *Workload) topicSpec() load.TopicSpec {
	return load.TopicSpec{Name: w.TopicName, Partitions: w.Partitions, Replicas: w.Replicas,
		Durability: w.Durability}
}

// senders returns the number of producers in the ledger.
func (w *Workload) senders() int {
	if w.SDK {
		return w.Producers
	}
	return w.Connections
}
