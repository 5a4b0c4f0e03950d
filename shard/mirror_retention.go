package shard

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// withoutCopiedRetention removes the limits that a mirror has copied from its source. They may be outdated, and
// pulsectl mirror deletes messages when the source does (ADR 25). A demoted topic has no limits at all, because the
// other site may have raised any of them.
func withoutCopiedRetention(t *core.Topic) core.TopicConfig {
	c, s := t.Config, &t.Config.MirrorState
	// A mirror that has stored no state may be running with --keep-history, and then never deletes messages.
	hasState := s.CaughtUp != "" || s.Selection != "" || strings.HasPrefix(s.SourceAges, core.SourceAgesPending)
	var own []string
	switch {
	case port.Demoted(t):
	case !c.Mirror || s.KeepHistory || !hasState:
		return c
	default:
		own = strings.FieldsFunc(s.OwnSettings, func(r rune) bool { return r == ',' || r == ' ' })
	}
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
