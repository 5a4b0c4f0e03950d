package shard

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// withoutCopiedRetention removes the limits that a mirror has copied from its source. They may be outdated, and
// pulsectl mirror deletes messages when the source does (ADR 25).
func withoutCopiedRetention(c core.TopicConfig) core.TopicConfig {
	s := &c.MirrorState
	// A mirror that has stored no state may be running with --keep-history, and then never deletes messages.
	if !c.Mirror || s.KeepHistory || s.CaughtUp == "" && s.Selection == "" {
		return c
	}
	own := strings.FieldsFunc(s.OwnSettings, func(r rune) bool { return r == ',' || r == ' ' })
	if !slices.Contains(own, proto.TopicConfigRetentionMs) {
		c.RetentionTime = core.DurationUnlimited
	}
	if !slices.Contains(own, proto.TopicConfigMessageTtlMs) {
		c.Message.TTL = core.DurationUnlimited
	}
	if !slices.Contains(own, proto.TopicConfigRetentionBytes) {
		if c.Cleanup != core.CleanupCompact { // space is freed by whole segments
			c.SegmentBytes = min(c.SegmentBytes, c.RetentionBytes/2)
		}
		c.RetentionBytes = core.SizeUnlimited
	}
	return c
}
