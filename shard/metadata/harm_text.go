package metadata

import (
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/ring/mail"
)

// harmPhrases completes "the change would". They name no topic or group, because the client may not see them all.
var harmPhrases = [mail.HarmKinds]struct{ format, noun string }{
	mail.DeletedMessages:      {"delete up to %s", "stored message"},
	mail.DeletedJobs:          {"delete up to %s", "unfinished job"},
	mail.UnprotectedJobs:      {"stop protecting up to %s from retention", "unfinished job"},
	mail.ExpiringMessages:     {"make up to %s expire sooner", "stored message"},
	mail.ExpiringJobs:         {"make up to %s expire sooner", "unfinished job"},
	mail.DroppedExpiredJobs:   {"drop up to %s on expiry, without a dead letter", "unfinished job"},
	mail.CompactedMessages:    {"let compaction delete up to %s sooner", "stored message"},
	mail.ExhaustedJobs:        {"make %s fail permanently", "retrying job"},
	mail.OvertakenJobs:        {"let newer jobs with the same key overtake up to %s", "unfinished job"},
	mail.OvertakenMessages:    {"let newer messages with the same key overtake up to %s", "unread message"},
	mail.StrandedMessages:     {"keep compaction from replacing or deleting up to %s whose keys move to other partitions", "stored message"},
	mail.SkippedJobs:          {"skip up to %s", "unfinished job"},
	mail.RefilteredPartitions: {"skip or add jobs in %s where the group has started", "partition"},
	mail.ExpiringDeadLetters:  {"make up to %s expire sooner", "waiting dead letter"},
	mail.ForgottenIDs:         {"stop dropping duplicates of up to %s", "recent message"},
}

// describeHarm returns a sentence with the counts, or "" if they are all 0.
func describeHarm(stored, delayed *mail.Harm) string {
	var phrases []string
	add := func(format string, count int64, noun string) {
		if count > 1 {
			noun += "s"
		}
		if count > 0 {
			phrases = append(phrases, fmt.Sprintf(format, fmt.Sprintf("%d %s", count, noun)))
		}
	}
	for kind, phrase := range harmPhrases {
		add(phrase.format, stored[kind], phrase.noun)
		add(phrase.format, delayed[kind], "delayed message")
	}
	if len(phrases) == 0 {
		return ""
	}
	return "the change would " + strings.Join(phrases, ", and ")
}

// describeUncounted returns the sentence for a change whose harm is unknown.
func describeUncounted(reason string) string {
	return "the change may lose or reorder messages, and they can't be counted because " + reason
}
