package mirror

import (
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Options configures a Mirror.
type Options struct {
	Topics, Groups Selection
	// ClusterID is the destination's ID. A source with the same ID is rejected.
	ClusterID string

	// Config has settings for the destination's topics, which replace those of the source. The topics
	// remember these settings and KeepHistory.
	Config map[string]string
	// AllowDataLoss applies Config even where that loses or reorders messages that the destination has.
	AllowDataLoss bool
	// Replicas is the replication factor of new topics. 0 uses the destination's default.
	Replicas uint16
	// KeepHistory keeps messages that the source has deleted, and never shortens the retention.
	KeepHistory bool
	// DiscardScheduled deletes the destination's own delayed messages and cron schedules, even if the source never had them.
	DiscardScheduled bool
	// HoldGroups lets Run stop the groups that are reading a mirror topic without a selection of held groups.
	HoldGroups bool
	// Users makes the destination's users, passwords, roles, permissions and quotas match a PulseMQ source's.
	Users bool
	// UsersUndecided makes Run fail if it could copy users, because the operator has not said whether it should.
	UsersUndecided bool
	// KeepUsers names the destination's own principals, such as user:ops, which Users leaves as they are.
	KeepUsers []string

	// Interval is the time between two rounds.
	Interval time.Duration
	// Timeout limits each request.
	Timeout time.Duration
	Log     *slog.Logger
}

// CheckConfig validates settings for Options.Config.
func CheckConfig(config map[string]string) error {
	for key := range config {
		if core.IsMirrorSetting(key) {
			return fmt.Errorf("%s cannot be set, because pulsectl mirror manages it", key)
		}
	}
	_, errs := core.ParseTopicConfig(config, core.TopicConfig{})
	if errs = append(errs, core.AmbiguousSettings(config)...); len(errs) > 0 {
		return errs
	}
	return nil
}

// Selection selects topics or groups by name. The zero value selects all.
type Selection struct {
	include, exclude *regexp.Regexp
	patterns         []string // of include
	excluded         []string
}

// Select returns the selection of the names that match a pattern in include and none in exclude. In
// a pattern, * stands for any text. If include is empty, all names match.
func Select(include, exclude []string) Selection {
	return Selection{compilePatterns(include), compilePatterns(exclude), include, exclude}
}

func compilePatterns(patterns []string) *regexp.Regexp {
	if len(patterns) == 0 {
		return nil
	}
	quoted := make([]string, len(patterns))
	for i, p := range patterns {
		quoted[i] = strings.ReplaceAll(regexp.QuoteMeta(strings.ToValidUTF8(p, "\uFFFD")), `\*`, ".*")
	}
	return regexp.MustCompile("(?s)^(?:" + strings.Join(quoted, "|") + ")$")
}

// Has reports whether a name is selected.
func (s Selection) Has(name string) bool {
	return (s.include == nil || s.include.MatchString(name)) &&
		(s.exclude == nil || !s.exclude.MatchString(name))
}

// excludes reports whether a name is left out explicitly.
func (s Selection) excludes(name string) bool { return s.exclude != nil && s.exclude.MatchString(name) }

// isInternal reports whether a selected topic probably belongs to the source's operator, as
// __amazon_msk_canary does. Only a pattern that also begins with __ asks for such a topic.
func (s Selection) isInternal(name string) bool {
	const prefix = "__"
	return strings.HasPrefix(name, prefix) && !slices.ContainsFunc(s.patterns, func(pattern string) bool {
		return strings.HasPrefix(pattern, prefix) && compilePatterns([]string{pattern}).MatchString(name)
	})
}
