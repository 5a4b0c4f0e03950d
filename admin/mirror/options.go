package mirror

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Options configures a Mirror.
type Options struct {
	Topics, Groups Selection
	// ClusterID is the destination's ID. A source with the same ID is rejected.
	ClusterID string

	// Config has settings for the destination's topics, which replace those of the source.
	Config map[string]string
	// Replicas is the replication factor of new topics. 0 uses the destination's default.
	Replicas uint16
	// KeepHistory keeps messages that the source has deleted, and ignores its retention settings.
	KeepHistory bool

	// Interval is the time between two rounds.
	Interval time.Duration
	// Timeout limits each request.
	Timeout time.Duration
	Log     *slog.Logger
}

// CheckConfig validates settings for Options.Config.
func CheckConfig(config map[string]string) error {
	for _, key := range []string{keyMirror, keySource} {
		if _, given := config[key]; given {
			return fmt.Errorf("%s cannot be set, because pulsectl mirror manages it", key)
		}
	}
	if _, errs := core.ParseTopicConfig(config, core.TopicConfig{}); len(errs) > 0 {
		return errs
	}
	return nil
}

// Selection selects topics or groups by name. The zero value selects all.
type Selection struct{ include, exclude *regexp.Regexp }

// Select returns the selection of the names that match a pattern in include and none in exclude. In
// a pattern, * stands for any text. If include is empty, all names match.
func Select(include, exclude []string) Selection {
	return Selection{compilePatterns(include), compilePatterns(exclude)}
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
