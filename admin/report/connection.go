package report

import (
	"cmp"
	"slices"
	"strings"
)

// ConnectionsMax bounds the connections of one report.
const ConnectionsMax = 1000

// ConnectionQuery selects connections.
type ConnectionQuery struct {
	Text  string `json:"text"`  // part of the id, name, user or address
	Topic string `json:"topic"` // a topic that the connection has produced to
	Limit int    `json:"limit"`
}

// Matches reports whether a connection matches the query.
func (q *ConnectionQuery) Matches(c *Connection) bool {
	return (q.Topic == "" || slices.Contains(c.Writes, q.Topic)) &&
		slices.ContainsFunc([]string{c.ID, c.Name, c.User, c.Address}, func(s string) bool {
			return strings.Contains(s, q.Text)
		})
}

// Connections lists the connections that match a query.
type Connections struct {
	Items   []Connection `json:"items" doc:"The matching connections, busiest first."`
	Total   int          `json:"total" doc:"The number of matching connections, including those beyond the limit."`
	Missing []string     `json:"missing,omitempty" doc:"The nodes that could not be asked, each with the reason."`
}

// KeepBusiest sorts the items and drops those beyond a limit. Unsent bytes count as traffic, so that a client
// that holds memory without reading isn't dropped.
func (l *Connections) KeepBusiest(limit int) {
	slices.SortFunc(l.Items, func(a, b Connection) int {
		return cmp.Or(cmp.Compare(b.BytesIn+b.BytesOut+float64(b.BytesWaiting), a.BytesIn+a.BytesOut+float64(a.BytesWaiting)),
			cmp.Compare(a.ID, b.ID))
	})
	l.Items = l.Items[:min(len(l.Items), max(limit, 0), ConnectionsMax)]
}

// Connection is a client's connection to a broker.
type Connection struct {
	ID      string `json:"id" doc:"The connection ID. It begins with the node ID and a dot."`
	Name    string `json:"name" doc:"The name that the client reports."`
	Version string `json:"version"`
	User    string `json:"user"`
	Address string `json:"address"`

	AgeSeconds     float64 `json:"age_seconds"`
	IdleSeconds    float64 `json:"idle_seconds"`
	BlockedSeconds float64 `json:"blocked_seconds" doc:"How long ago the client stopped reading its responses."`

	BytesIn       float64 `json:"bytes_in" doc:"Bytes per second since the last report, or since the client connected."`
	BytesOut      float64 `json:"bytes_out"`
	BytesReceived int64   `json:"bytes_received"`
	BytesSent     int64   `json:"bytes_sent"`
	BytesWaiting  int     `json:"bytes_waiting"`

	Failures    uint32   `json:"failures"`
	LastFailure string   `json:"last_failure,omitempty"`
	Writes      []string `json:"writes,omitempty" doc:"The first eight topics that the client produced to."`
}

// FailedRead is a connection's latest error for a topic that it has not read since.
type FailedRead struct {
	Client  string `json:"client"`
	Address string `json:"address"`
	User    string `json:"user"`
	Topic   string `json:"topic"`
	Error   string `json:"error"`
	// Seconds is the time since the first error, or 0 if the client may have recovered on another connection.
	Seconds float64 `json:"seconds"`
}

// RejectedLogin is the latest failed login of a principal from one host.
type RejectedLogin struct {
	User   string `json:"user"` // empty if the client gave a name that doesn't exist
	Host   string `json:"host"`
	Client string `json:"client"`
	// Seconds is the time since the latest failure.
	Seconds float64 `json:"seconds"`
}

// CommandUse is a version of a command, and the open connections that have sent it.
type CommandUse struct {
	Command     string   `json:"command"`
	Version     uint8    `json:"version"`
	Connections int      `json:"connections"`
	Clients     []string `json:"clients"` // the names of the first few
}
