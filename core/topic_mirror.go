package core

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// mirrorTextBytesMax limits each text in MirrorState, except SourceAges and those about groups.
const mirrorTextBytesMax = 4 << 10

// MirrorState is what pulsectl mirror stores in a topic's settings. The broker raises an alert
// if it needs attention, applies SourceAges to retention, and makes HeldGroups wait. See ADR 25.
type MirrorState struct {
	Source          string // the ID of the topic that it copies, or ""
	KeepHistory     bool
	OwnSettings     string
	Selection       string
	Problem         string
	Divergence      string
	CaughtUp        string
	PromotedOffsets string
	SourceAges      string // see mirror_ages.go
	HeldGroups      string // see mirror_hold.go
	HeldSelection   string
	ReleasedGroups  string
	LagMax          time.Duration
}

// MirrorNeedsAttention reports whether the topic's mirror has recorded something for an operator, or has not been
// caught up for too long.
func (c *TopicConfig) MirrorNeedsAttention(wallMillis int64) bool {
	s := &c.MirrorState
	if s.Problem != "" || c.Mirror && s.Divergence != "" { // a promoted topic is no longer a copy
		return true
	}
	if !c.Mirror || s.LagMax == DurationUnlimited || s.CaughtUp == "" {
		return false
	}
	caughtUp, err := time.Parse(time.RFC3339Nano, s.CaughtUp)
	return err == nil && wallMillis-caughtUp.UnixMilli() > s.LagMax.Milliseconds()
}

// IsMirrorSetting reports whether a topic setting belongs to mirroring.
func IsMirrorSetting(name string) bool { return name == "mirror" || strings.HasPrefix(name, "mirror.") }

func mirrorSourceProblem(id string) string {
	return require(id == "" || len(id) == 2*len(TopicID{}) && strings.Trim(id, "0123456789abcdef") == "",
		"must be empty or 32 lowercase hexadecimal digits")
}

func mirrorTextDomain(noun string) Domain { return boundedTextDomain(noun, mirrorTextBytesMax) }

func boundedTextDomain(noun string, bytesMax int) Domain {
	return Domain{Kind: KindText, Noun: noun, Check: func(text string) string {
		return require(len(text) <= bytesMax && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl),
			"must be at most %d bytes of text without control characters", bytesMax)
	}}
}
