// Package report declares the documents in which a broker describes itself to DESCRIBE_BROKER.
// Tools and brokers of different releases exchange them, so they only gain members.
package report

import "time"

// The names of the reports.
const (
	OfStatus      = "status"      // Status
	OfHistory     = "history"     // History, for a HistoryQuery
	OfConnections = "connections" // Connections, for a ConnectionQuery
	OfCommands    = "commands"    // []CommandUse
	OfEvents      = "events"      // []Event, the oldest first
	OfSettings    = "settings"    // []Setting
)

// Status is how one broker is now. Of topics and groups it has its own share; entries of one
// name add up.
type Status struct {
	Broker  Broker          `json:"broker"`
	Topics  []TopicActivity `json:"topics"`
	Groups  []GroupActivity `json:"groups"`
	Signals Signals         `json:"signals"`
}

// Signals are the figures that alarms look at: by PromQL expression, then by topic, group or "".
type Signals map[string]map[string]float64

// Traffic is per second, over the last ten seconds.
type Traffic struct {
	MessagesIn  float64 `json:"messages_in" doc:"Records stored per second."`
	MessagesOut float64 `json:"messages_out" doc:"Records handed to consumers per second."`
	BytesIn     float64 `json:"bytes_in"`
	BytesOut    float64 `json:"bytes_out"`
}

// Add adds another broker's.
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
	Error   string `json:"error,omitempty" doc:"Why it does not answer; then all figures are 0."`

	Version       string  `json:"version"`
	Level         int     `json:"level" doc:"The finalized feature level."`
	UptimeSeconds float64 `json:"uptime_seconds"`
	StartSeconds  float64 `json:"start_seconds" doc:"How long its last start took."`

	Connections  int `json:"connections"`
	Partitions   int `json:"partitions"`
	GroupsMoving int `json:"groups_moving"`

	Leaders         int `json:"leaders" doc:"Partitions that it leads in a cluster."`
	UnderReplicated int `json:"under_replicated" doc:"Those of them with a replica that is not in sync."`

	MemoryLimitBytes int64   `json:"memory_limit_bytes"`
	PayloadBytes     int64   `json:"payload_bytes" doc:"Memory that holds records."`
	DiskTotalBytes   int64   `json:"disk_total_bytes"`
	DiskFreeBytes    int64   `json:"disk_free_bytes"`
	DiskSecondsLeft  float64 `json:"disk_seconds_left,omitempty" doc:"At the pace of the last 30 minutes."`
	DiskNoForecast   string  `json:"disk_no_forecast,omitempty" doc:"Why there is no disk_seconds_left."`
	AtRiskBytes      int64   `json:"at_risk_bytes" doc:"Accepted and not synced."`
	Uring            bool    `json:"io_uring"`

	Stages  []Stage  `json:"stages" doc:"Those that have had requests lately."`
	Threads []Thread `json:"threads"`
}

// Stage is how many seconds requests took in one stage, in the last one to two minutes.
type Stage struct {
	Name string  `json:"name"`
	P50  float64 `json:"p50"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
}

// Thread is a shard or a reactor.
type Thread struct {
	Name string  `json:"name"`
	Busy float64 `json:"busy" doc:"Share of the time in which it worked, 0 to 1."`
}

// TopicActivity is what goes on in a topic.
type TopicActivity struct {
	Traffic
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	SizeBytes  int64  `json:"size_bytes" doc:"Of all replicas, with its scheduled messages."`
	Scheduled  int64  `json:"scheduled,omitempty" doc:"Messages that wait for their times; cancelled ones count for a while."`
}

// GroupActivity is how a group keeps up.
type GroupActivity struct {
	Name       string           `json:"name"`
	Queue      bool             `json:"queue"`
	Members    int              `json:"members"`
	Lag        int64            `json:"lag" doc:"Records that it has not committed."`
	LagSeconds float64          `json:"lag_seconds" doc:"Age of the oldest of them."`
	Backlog    int64            `json:"backlog" doc:"The lag, without what a queue group has leased already."`
	Growth     float64          `json:"growth" doc:"Change of the backlog per second in the last minute."`
	Arrivals   float64          `json:"arrivals" doc:"Records per second into its topics in that time."`
	Topics     map[string]int64 `json:"topics" doc:"The topics that it reads, each with its lag."`

	Paused      bool `json:"paused,omitempty"`
	BreakerOpen bool `json:"breaker_open,omitempty"`
	Limited     bool `json:"limited,omitempty" doc:"Deliveries wait for a limit of the queue group."`
}

// Setting is a key of the configuration with the value in effect.
type Setting struct {
	Key     string `json:"key"`
	Value   string `json:"value"`
	Default string `json:"default"`
	Doc     string `json:"doc"`
}

// Event is a line of the log.
type Event struct {
	Time    time.Time         `json:"time"`
	Node    uint32            `json:"node"`
	Level   string            `json:"level"`
	Message string            `json:"message"`
	Fields  map[string]string `json:"fields"`
}
