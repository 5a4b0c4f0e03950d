// Package workload is a run of load on a broker: what is sent and read, how that went, and whether
// everything that was acknowledged is there. It goes over raw connections, or through the Go client
// as an application does.
//
//	workload.go  what a run is asked for
//	run.go       its topic, what sends and what reads
//	produce.go   sending, and reading back; consume.go reading a topic; endtoend.go both at once
//	usage.go     what both sides use meanwhile; offsets.go where the logs end
//	result.go    what is told of it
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

// Workload is what a run is asked for. Its fields are valid together: pulsebench's flags are
// checked before.
type Workload struct {
	Brokers string // HOST:PORT,...
	Admin   string // the metrics port; empty when it is not known
	SDK     bool   // through the Go client

	TopicName string
	// 0: what the topic has, or the broker's default; so are Replicas and Durability
	Partitions uint32
	Replicas   uint16
	Durability string

	RecordBytes  int
	BatchRecords int
	Codec        proto.Codec
	Acks         proto.Acks
	FetchBytes   int // 0: the default

	Rate         float64       // records a second; 0 is flat out
	Duration     time.Duration // 0: Records end the run
	Records      int64
	Until        context.Context // ends raw sending early, without an error; may be nil
	NeedAck      bool            // see load.SenderSpec
	ReadDuration time.Duration   // bounds reading a topic; 0: its end does

	Connections int // raw load
	InFlight    int

	Producers          int // the Go client's
	Consumers          int
	Group              string // stream group of the consumers
	Queue              string // queue group of the consumers
	Prefetch           int
	Reuse              bool
	ClientBatchRecords int // 0 leaves the client its default
	ClientInFlight     int

	ID          payload.Run // which each record carries
	Clock       load.Clock
	Environment report.Environment

	CountOnly  bool // what was produced is counted by the offsets instead of being read back
	NoReadBack bool // nothing is kept that could be read back
	// processor time of the other side, asked for right before and after what is measured; nil when
	// nobody can say
	ServerCPUTime func() time.Duration
	// the same by thread
	ServerThreads func() host.ThreadTimes
}

// Begin gives the workload an identity that no other run has, and a clock. The report names the
// file system of dataFolder.
func (w *Workload) Begin(dataDir string) {
	var id [8]byte
	_, _ = rand.Read(id[:]) // it never fails
	w.ID = payload.Run(binary.BigEndian.Uint64(id[:]))
	w.Clock = load.NewClock()
	w.Environment = report.NewEnvironment(core.Version, dataDir)
}

// topicSpec is the topic that is asked for.
func (w *Workload) topicSpec() load.TopicSpec {
	return load.TopicSpec{Name: w.TopicName, Partitions: w.Partitions, Replicas: w.Replicas,
		Durability: w.Durability}
}

// senders is how many producers write down what they send.
func (w *Workload) senders() int {
	if w.SDK {
		return w.Producers
	}
	return w.Connections
}
