package core

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// The range of a topic's settings for queue groups.
const (
	// QueueWindowMax bounds the window of one group in one partition, all of which is
	// held in memory and in the partition's state file.
	QueueWindowMax = 100_000

	// QueueAckTimeoutMin is the shortest lease that is useful over a slow network.
	// QueueAckTimeoutMax is the longest that a record can stay leased to a failed worker.
	QueueAckTimeoutMin = 100 * time.Millisecond
	QueueAckTimeoutMax = Day

	// QueueDeliveriesMax is the highest finite limit on a record's deliveries.
	QueueDeliveriesMax = 10_000

	// QueueBackoffMax is the longest wait between two deliveries of a record.
	QueueBackoffMax = 7 * Day

	// QueuePrioritiesMax bounds the priority levels of a topic: a group keeps a window for each.
	QueuePrioritiesMax = 4

	// QueueErrorBytesMax bounds the text that is kept of a nack's reason until the next attempt.
	QueueErrorBytesMax = 256

	// A queue group remembers which jobs of a partition have failed as a bounded number of offset ranges.
	QueueFailureRangesMin = 16
	QueueFailureRangesMax = 1024

	groupListBytesMax = 1024
)

// Topics and queue groups share the domains of a retry policy.
var (
	deliveriesDomain = Domain{Kind: KindCount, Min: 1, Max: QueueDeliveriesMax, Unlimited: true}
	backoffDomain    = Domain{Kind: KindBackoff, Max: int64(QueueBackoffMax), Millis: true}
	jitterDomain     = Domain{Kind: KindCount, Max: 100}
)

// QueueConfig is how queue groups treat the records of a topic.
type QueueConfig struct {
	WindowMax       int // jobs in flight per partition and group
	AckTimeout      time.Duration
	DeliveriesMax   int // CountUnlimited when there is no bound
	Backoff         Backoff
	JitterPercent   int
	Attempts        QueueAttempts
	Priorities      int    // levels
	DeadLetterTopic string // "" when there is none
	Groups          string // comma-separated; "" allows every group
	ErrorBytesMax   int    // of the last error of a job that waits for a retry
	FailureRanges   int
}

// MayStart reports whether a queue group may start to consume the topic.
func (c *QueueConfig) MayStart(group string) bool {
	for name := range strings.SplitSeq(c.Groups, ",") {
		if strings.TrimSpace(name) == group {
			return true
		}
	}
	return c.Groups == ""
}

// groupListProblem returns the reason why text is not a valid list of groups, or "".
func groupListProblem(text string) string {
	if len(text) > groupListBytesMax {
		return fmt.Sprintf("must be at most %d bytes", groupListBytesMax)
	}
	if text == "" {
		return ""
	}
	return listOf(GroupNameProblem)(text)
}

// QueueAttempts selects when a delivery attempt is recorded on disk.
type QueueAttempts uint8

const (
	// QueueAttemptsDurable records the attempt before the delivery.
	QueueAttemptsDurable QueueAttempts = iota
	// QueueAttemptsRelaxed records the attempt together with its outcome.
	QueueAttemptsRelaxed
)

var queueAttempts = []string{"durable", "relaxed"}

// queueDefaults returns a topic's default queue settings. With the default backoff, a failing job is retried
// for about five hours.
func queueDefaults(backoff Backoff) QueueConfig {
	return QueueConfig{WindowMax: 10_000, AckTimeout: 30 * time.Second, DeliveriesMax: 10,
		Backoff: backoff, JitterPercent: 20, Priorities: 1, ErrorBytesMax: QueueErrorBytesMax,
		FailureRanges: QueueFailureRangesMin}
}

// deadLetterProblem returns the reason why text is not a valid dead-letter topic name, or "". It
// does not check that the topic exists, which requires the metadata.
func deadLetterProblem(text string) string {
	if text == "" {
		return ""
	}
	return TopicNameProblem(text)
}

// An attempt is counted in 32 bits on the wire.
const _ = uint(math.MaxUint32 - QueueDeliveriesMax)
