package core

import (
	"math"
	"strings"
	"time"
)

// MessageConfig configures a topic's message expiry and deduplication.
type MessageConfig struct {
	TTL         time.Duration
	Expired     ExpiredPolicy
	DedupWindow time.Duration // 0 disables deduplication
}

// ExpiredPolicy selects how a queue group handles an expired message.
type ExpiredPolicy uint8

const (
	// ExpiredDrop discards the message.
	ExpiredDrop ExpiredPolicy = iota
	// ExpiredDeadLetter treats the message as if its last attempt had failed.
	ExpiredDeadLetter
)

var expiredPolicies = []string{"drop", "dead-letter"}

// TTL is the age at which messages expire; 0 when they do not.
func (c *TopicConfig) TTL() time.Duration {
	if c.Message.TTL == math.MaxInt64 {
		return 0
	}
	return c.Message.TTL
}

// EffectiveRetention returns the age at which records are removed. It allows for a lease that began
// just before expiry. Records that will be dead-lettered stay for the full retention time, so that
// a group can reach them.
func (c *TopicConfig) EffectiveRetention() time.Duration {
	if c.TTL() == 0 || c.Message.Expired == ExpiredDeadLetter {
		return c.RetentionTime
	}
	return min(c.RetentionTime, c.TTL()+c.Queue.AckTimeout)
}

// RemovesOnlyExpired reports whether retention removes only messages that have already expired.
func (c *TopicConfig) RemovesOnlyExpired() bool {
	return c.TTL() != 0 && c.TTL() <= c.RetentionTime && c.RetentionBytes == math.MaxInt64
}

// The values of retention.unfinished.
const (
	UnfinishedKeep = iota
	UnfinishedDelete
	// UnfinishedReject is like UnfinishedKeep, but also keeps the messages of a topic that has no queue group
	// yet.
	UnfinishedReject
)

// AgesOutOnlyDroppedJobs reports whether every job that is removed for its age has expired first,
// and would have been dropped anyway.
func (c *TopicConfig) AgesOutOnlyDroppedJobs() bool {
	return c.TTL() != 0 && c.TTL() <= c.RetentionTime && c.Message.Expired == ExpiredDrop
}

// KeepsUnfinished reports whether retention by age waits for the unfinished jobs of queue groups.
func (c *TopicConfig) KeepsUnfinished() bool {
	return c.RetentionUnfinished != UnfinishedDelete && !c.AgesOutOnlyDroppedJobs()
}

// RejectsProducers reports whether a partition rejects producers at retention.bytes, instead of
// deleting unfinished jobs.
func (c *TopicConfig) RejectsProducers() bool {
	return c.RetentionUnfinished != UnfinishedDelete && c.RetentionBytes != SizeUnlimited &&
		c.Cleanup != CleanupCompact
}

// HonorsAttributes reports whether message attributes take effect in the topic. They don't in the
// broker's internal topics, which only hold messages for later.
func (t *Topic) HonorsAttributes() bool { return !strings.HasPrefix(t.Name, "__pulsemq.") }
