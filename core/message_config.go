package core

import (
	"math"
	"strings"
	"time"
)

// MessageConfig is how a topic treats the ages and ids of its messages.
type MessageConfig struct {
	TTL         time.Duration
	Expired     ExpiredPolicy
	DedupWindow time.Duration // 0: ids are not compared
}

// ExpiredPolicy says what a queue group does with a message that has expired.
type ExpiredPolicy uint8

const (
	// ExpiredDrop settles it.
	ExpiredDrop ExpiredPolicy = iota
	// ExpiredDeadLetter gives it up, as after its last delivery.
	ExpiredDeadLetter
)

var expiredPolicies = []string{"drop", "dead-letter"}

// String returns the policy as configuration writes it.
func (p ExpiredPolicy) String() string { return expiredPolicies[p] }

func messageDefaults() MessageConfig {
	return MessageConfig{TTL: math.MaxInt64, DedupWindow: 2 * time.Minute}
}

// TTL is the age at which messages expire; 0 when they do not.
func (c *TopicConfig) TTL() time.Duration {
	if c.Message.TTL == math.MaxInt64 {
		return 0
	}
	return c.Message.TTL
}

// KeptFor is the age at which records are removed. One that was leased just before it expired
// stays for its lease, and those that are to become dead letters stay until a group comes to them.
func (c *TopicConfig) KeptFor() time.Duration {
	if c.TTL() == 0 || c.Message.Expired == ExpiredDeadLetter {
		return c.RetentionTime
	}
	return min(c.RetentionTime, c.TTL()+c.Queue.AckTimeout)
}

// RemovesOnlyExpired says that retention takes nothing that anybody could still be given.
func (c *TopicConfig) RemovesOnlyExpired() bool {
	return c.TTL() != 0 && c.TTL() <= c.RetentionTime && c.RetentionBytes == math.MaxInt64
}

// The values of retention.unfinished.
const (
	UnfinishedKeep = iota
	UnfinishedDelete
)

// AgesOutOnlyDroppedJobs reports whether every job that is removed for its age has expired first,
// and would have been dropped anyway.
func (c *TopicConfig) AgesOutOnlyDroppedJobs() bool {
	return c.TTL() != 0 && c.TTL() <= c.RetentionTime && c.Message.Expired == ExpiredDrop
}

// KeepsUnfinished reports whether retention by age waits for the unfinished jobs of queue groups.
func (c *TopicConfig) KeepsUnfinished() bool {
	return c.RetentionUnfinished == UnfinishedKeep && !c.AgesOutOnlyDroppedJobs()
}

// HeedsAttributes is false for the broker's own topics, where messages only wait.
func (t *Topic) HeedsAttributes() bool { return !strings.HasPrefix(t.Name, "__pulsemq.") }
