package mail

import (
	"encoding/binary"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// MessageCountHarm asks a partition how many of its messages and jobs a change of settings would lose or reorder.
// Body is a HarmQuery, and the response's Body is a Harm. Between nodes, it needs core.LevelSafeDefaults.
const MessageCountHarm MessageKind = 0x6a

// Risks is a set of ways in which a change can do harm. The values are sent between nodes.
type Risks uint16

const (
	RiskAge         Risks = 1 << iota // retention by age keeps less
	RiskSize                          // retention by size keeps less
	RiskUnprotected                   // retention waits for fewer unfinished jobs
	RiskTTL                           // messages expire sooner
	RiskDropExpired                   // expired jobs are no longer dead-lettered
	RiskCompaction                    // compaction starts, or removes messages sooner
	RiskAttempts                      // jobs get fewer attempts
	RiskMovedKeys                     // keys map to other partitions
	RiskOrder                         // a group no longer orders jobs by key
	RiskFilter                        // a group gets other jobs
	RiskDropBacklog                   // a group's new filter also applies to its waiting jobs
)

// ChangeRisks describes a change of a topic or a queue group. It has the risks, and the settings after the change
// that a partition needs to count them.
type ChangeRisks struct {
	Risks
	RetentionTime       time.Duration
	RetentionBytes      core.Size
	RetentionUnfinished uint8
	Cleanup             core.CleanupPolicy
	TTL                 time.Duration
	Expired             core.ExpiredPolicy
	DeliveriesMax       int64 // 0 if a group follows its topic
}

// Has reports whether the set has a risk.
func (r Risks) Has(risk Risks) bool { return r&risk != 0 }

// HarmQuery is the body of a MessageCountHarm: the fields of ChangeRisks, and then the group.
type HarmQuery struct {
	ChangeRisks
	Group string // empty for a change of the topic
}

// Body encodes the query.
func (q *HarmQuery) Body() []byte {
	body, err := binary.Append(nil, binary.BigEndian, &q.ChangeRisks)
	core.Assert(err == nil, "the fields of ChangeRisks have fixed sizes")
	return append(body, q.Group...)
}

// ParseHarmQuery decodes the result of HarmQuery.Body.
func ParseHarmQuery(body []byte) (q HarmQuery, ok bool) {
	n, err := binary.Decode(body, binary.BigEndian, &q.ChangeRisks)
	q.Group = string(body[n:])
	return q, err == nil
}

// The kinds of harm. The values are sent between nodes.
const (
	DeletedMessages = iota
	DeletedJobs
	UnprotectedJobs
	ExpiringMessages
	ExpiringJobs
	DroppedExpiredJobs
	CompactedMessages
	ExhaustedJobs
	OvertakenJobs
	OvertakenMessages
	StrandedMessages
	SkippedJobs
	RefilteredPartitions
	ExpiringDeadLetters
	ForgottenIDs

	HarmKinds
)

// Harm has an upper bound for each kind of harm.
type Harm [HarmKinds]int64

// Add adds the counts of another partition.
func (h *Harm) Add(other *Harm) {
	for kind := range h {
		h[kind] += other[kind]
	}
}

// Body encodes the counts.
func (h *Harm) Body() (body []byte) {
	for _, count := range h {
		body = binary.BigEndian.AppendUint64(body, uint64(count))
	}
	return body
}

// ParseHarm decodes the result of Harm.Body.
func ParseHarm(body []byte) (h Harm, ok bool) {
	n, err := binary.Decode(body, binary.BigEndian, h[:])
	return h, err == nil && n == len(body)
}
