package metadata

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file has the rules that say which changes can do harm. A change without a risk needs no count.

// topicRisks compares a topic with its configuration and partition count after a change.
func topicRisks(topic *core.Topic, after *core.TopicConfig, partitions uint32) mail.ChangeRisks {
	before := &topic.Config
	ageBefore, bytesBefore := retentionLimits(before)
	age, bytes := retentionLimits(after)
	ttlBefore, ttl := cmp.Or(before.TTL(), core.DurationUnlimited), cmp.Or(after.TTL(), core.DurationUnlimited)
	unprotects := jobProtection[after.RetentionUnfinished] < jobProtection[before.RetentionUnfinished]
	limitsAge, limitsBytes := age != int64(core.DurationUnlimited), bytes != int64(core.SizeUnlimited)
	compactsSooner := !before.Cleanup.Compacts() || after.CompactionLagMin < before.CompactionLagMin ||
		after.CompactionLagMax < before.CompactionLagMax || after.TombstoneRetention < before.TombstoneRetention

	c := mail.ChangeRisks{RetentionTime: after.RetentionTime, RetentionBytes: after.RetentionBytes,
		RetentionUnfinished: uint8(after.RetentionUnfinished), Cleanup: after.Cleanup, TTL: ttl,
		Expired: after.Message.Expired, DeliveriesMax: int64(after.Queue.DeliveriesMax)}
	c.Risks = riskIf(mail.RiskAge, age < ageBefore || unprotects && limitsAge) |
		riskIf(mail.RiskSize, bytes < bytesBefore || unprotects && limitsBytes) |
		riskIf(mail.RiskUnprotected, unprotects && (limitsAge || limitsBytes)) |
		riskIf(mail.RiskTTL, ttl < ttlBefore) |
		riskIf(mail.RiskDropExpired, after.Message.Expired == core.ExpiredDrop && before.Message.Expired != core.ExpiredDrop) |
		riskIf(mail.RiskCompaction, after.Cleanup.Compacts() && compactsSooner) |
		riskIf(mail.RiskAttempts, after.Queue.DeliveriesMax < before.Queue.DeliveriesMax) |
		riskIf(mail.RiskMovedKeys, int(partitions) > len(topic.Partitions))
	return c
}

// jobProtection ranks the values of retention.unfinished. Only reject-producers also protects the jobs that wait for
// a topic's first queue group.
var jobProtection = [...]int{core.UnfinishedDelete: 0, core.UnfinishedKeep: 1, core.UnfinishedReject: 2}

// retentionLimits returns the age and the size beyond which a topic deletes messages.
func retentionLimits(c *core.TopicConfig) (age, bytes int64) {
	if c.Cleanup == core.CleanupCompact {
		return int64(core.DurationUnlimited), int64(core.SizeUnlimited)
	}
	return int64(c.RetentionTime), int64(c.RetentionBytes)
}

// groupRisks compares a queue group's configurations before and after a change.
func groupRisks(before, after *core.QueueGroupConfig) mail.ChangeRisks {
	// These are 0 if the group follows its topics, whose limits may be higher or lower.
	attemptsBefore := before.Retry.DeliveriesMax(new(core.QueueConfig))
	attempts := after.Retry.DeliveriesMax(new(core.QueueConfig))
	refilters := after.Filter != before.Filter

	c := mail.ChangeRisks{DeliveriesMax: int64(attempts)}
	c.Risks = riskIf(mail.RiskAttempts, attempts < attemptsBefore || attemptsBefore == 0 && attempts != 0) |
		riskIf(mail.RiskOrder, before.Order == core.QueueOrderKey && after.Order != core.QueueOrderKey) |
		riskIf(mail.RiskFilter, refilters) |
		riskIf(mail.RiskDropBacklog, refilters && after.Filter != "" && after.FilterBacklog == core.FilterBacklogDrop)
	return c
}

// delayedRisks returns the risks that also apply to delayed messages. The others don't, because a delayed message gets
// its partition when it is delivered, and its retention and attempts start then.
func delayedRisks(risks mail.Risks) mail.Risks {
	return risks & (mail.RiskTTL | mail.RiskDropExpired | mail.RiskCompaction | mail.RiskOrder | mail.RiskFilter)
}

func riskIf(risk mail.Risks, applies bool) mail.Risks {
	if applies {
		return risk
	}
	return 0
}
