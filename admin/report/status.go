// Package report declares the documents that a broker returns for DESCRIBE_BROKER. Tools and
// brokers of different releases exchange them, so fields may be added but never removed.
package report

import (
	"cmp"
	"time"
)

// The names of the reports.
const (
	OfStatus      = "status"      // Status
	OfHistory     = "history"     // History, for a HistoryQuery
	OfConnections = "connections" // Connections, for a ConnectionQuery
	OfCommands    = "commands"    // []CommandUse
	OfEvents      = "events"      // []Event, the oldest first
	OfSettings    = "settings"    // []Setting
	OfRemote      = "remote"      // Remote
)

// Status is the current state of one broker. It covers only this broker's share of each topic and
// group, so entries with the same name must be added up.
type Status struct {
	Broker  Broker          `json:"broker"`
	Topics  []TopicActivity `json:"topics"`
	Groups  []GroupActivity `json:"groups"`
	Signals Signals         `json:"signals"`
	Remote  Remote          `json:"remote,omitzero"`
	// Blockers holds, by topic, the transactional ID that delays an overdue restore point.
	Blockers map[string]string `json:"blockers,omitempty"`
	// Holders are the connections with the most unsent bytes. They are listed only while the node is overloaded.
	Holders []Connection `json:"holders,omitempty"`
	// FailedReads are the clients that have not read a topic since they got an error for it.
	FailedReads []FailedRead `json:"failed_reads,omitempty"`
	// RejectedLogins are the clients whose credentials were rejected in the last ten minutes. A client can have several entries.
	RejectedLogins []RejectedLogin `json:"rejected_logins,omitempty"`
	// Unauthorized holds, by topic, the first cron schedule whose creator may no longer produce to it.
	Unauthorized map[string]Schedule `json:"unauthorized,omitempty"`
	// Stopping is set once the node has begun to shut down.
	Stopping bool `json:"stopping,omitempty"`
	// AtConnectionLimit is set by the caller if that is why Broker.Error is set.
	AtConnectionLimit bool `json:"-"`
}

// Schedule identifies a cron schedule and the principal that set it.
type Schedule struct {
	Name    string `json:"name"`
	Creator string `json:"creator"`
}

// Signals are the values that alerts evaluate, by PromQL expression and then by topic, group, shard or "".
type Signals map[string]map[string]float64

// Traffic holds per-second rates over the last ten seconds.
type Traffic struct {
	MessagesIn  float64 `json:"messages_in" doc:"Messages stored per second."`
	MessagesOut float64 `json:"messages_out" doc:"Messages delivered to consumers per second."`
	BytesIn     float64 `json:"bytes_in"`
	BytesOut    float64 `json:"bytes_out"`
}

// Add adds another broker's traffic to t.
func (t *Traffic) Add(o Traffic) {
	t.MessagesIn += o.MessagesIn
	t.MessagesOut += o.MessagesOut
	t.BytesIn += o.BytesIn
	t.BytesOut += o.BytesOut
}

// Broker is one process and its machine.
type Broker struct {
	Traffic
	Node    uint32 `json:"node"`
	Address string `json:"address"`
	Error   string `json:"error,omitempty" doc:"Why the node is unreachable. If this is set, all metrics are 0."`

	Version       string  `json:"version"`
	Level         int     `json:"level" doc:"The finalized feature level."`
	UptimeSeconds float64 `json:"uptime_seconds"`
	StartSeconds  float64 `json:"start_seconds" doc:"How long the last startup took."`

	Connections  int `json:"connections"`
	Partitions   int `json:"partitions"`
	GroupsMoving int `json:"groups_moving"`

	Leaders         int `json:"leaders" doc:"The number of partitions that this node leads in a cluster."`
	UnderReplicated int `json:"under_replicated" doc:"The number of partitions that this node leads and that have an out-of-sync replica."`

	MemoryLimitBytes int64   `json:"memory_limit_bytes"`
	PayloadBytes     int64   `json:"payload_bytes" doc:"Memory used for messages."`
	DiskTotalBytes   int64   `json:"disk_total_bytes"`
	DiskFreeBytes    int64   `json:"disk_free_bytes"`
	DiskSecondsLeft  float64 `json:"disk_seconds_left,omitempty" doc:"The estimated time until the disk is full, based on the last 30 minutes."`
	DiskNoForecast   string  `json:"disk_no_forecast,omitempty" doc:"Why disk_seconds_left is absent."`
	AtRiskBytes      int64   `json:"at_risk_bytes" doc:"Data that was accepted but is not yet fsynced."`
	Uring            bool    `json:"io_uring"`

	Stages  []Stage  `json:"stages" doc:"Latency for each request stage that had recent traffic."`
	Threads []Thread `json:"threads"`
}

// Stage is the latency of one request stage in seconds, over the last one to two minutes.
type Stage struct {
	Name string  `json:"name"`
	P50  float64 `json:"p50"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
}

// TopicActivity is a topic's traffic and size.
type TopicActivity struct {
	Traffic
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	SizeBytes  int64  `json:"size_bytes" doc:"The total size of all replicas, including scheduled messages."`
	Scheduled  int64  `json:"scheduled,omitempty" doc:"The number of scheduled messages. Canceled messages are counted until they are cleaned up."`
}

// GroupActivity is a group's lag and its trend.
type GroupActivity struct {
	Name       string           `json:"name"`
	Queue      bool             `json:"queue"`
	Members    int              `json:"members"`
	Lag        int64            `json:"lag" doc:"The number of messages after the committed offsets. For a queue group, this includes finished jobs that follow an unfinished one."`
	LagSeconds float64          `json:"lag_seconds" doc:"The age of the oldest uncommitted message."`
	Backlog    int64            `json:"backlog" doc:"The lag of a consumer group, or the jobs that wait for a worker in a queue group."`
	Growth     float64          `json:"growth" doc:"The change in the backlog per second over the last minute."`
	Arrivals   float64          `json:"arrivals" doc:"Messages per second produced to the group's topics over the last minute."`
	Topics     map[string]int64 `json:"topics" doc:"The lag for each topic that the group consumes."`

	Paused      bool `json:"paused,omitempty"`
	BreakerOpen bool `json:"breaker_open,omitempty"`
	Limited     bool `json:"limited,omitempty" doc:"True if a rate or concurrency limit of the queue group is delaying deliveries."`

	Jobs *Jobs `json:"jobs,omitempty" doc:"The depth of a queue group. Absent for consumer groups."`
}

// Jobs holds a queue group's unfinished jobs by state, and its completion rate.
type Jobs struct {
	Ready    int64 `json:"ready" doc:"Jobs that are waiting for a worker. With priorities, this is an upper bound."`
	InFlight int64 `json:"in_flight" doc:"Jobs that are leased to a worker."`
	Retrying int64 `json:"retrying" doc:"Jobs that are waiting for a retry."`

	Acks     float64 `json:"acks" doc:"Jobs acked per second, over the last 10 seconds."`
	Failures float64 `json:"failures" doc:"Nacks, rejections and expired leases per second, over the last 10 seconds."`
}

// Plus returns the sum of two brokers' counts, either of which may be nil.
func (j *Jobs) Plus(o *Jobs) *Jobs {
	if j == nil || o == nil {
		return cmp.Or(j, o)
	}
	return &Jobs{j.Ready + o.Ready, j.InFlight + o.InFlight, j.Retrying + o.Retrying,
		j.Acks + o.Acks, j.Failures + o.Failures}
}

// Setting is a configuration key with its effective value.
type Setting struct {
	Key     string `json:"key"`
	Value   string `json:"value"`
	Default string `json:"default"`
	Doc     string `json:"doc"`
}

// SlowRequestMessage is the Message of the events that explain slow requests.
const SlowRequestMessage = "a produce request was slow"

// Event is a log line.
type Event struct {
	Time    time.Time         `json:"time"`
	Node    uint32            `json:"node"`
	Level   string            `json:"level"`
	Message string            `json:"message"`
	Fields  map[string]string `json:"fields"`
}
