package mirror

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The topic settings in which a mirror stores its state.
const (
	keyMirror      = proto.TopicConfigMirror
	keySource      = proto.TopicConfigMirrorSourceID
	keyKeepHistory = proto.TopicConfigMirrorKeepHistory
	keyOwnSettings = proto.TopicConfigMirrorOwnSettings
	keyProblem     = proto.TopicConfigMirrorProblem
	keyDivergence  = proto.TopicConfigMirrorDivergence
	keyCaughtUp    = proto.TopicConfigMirrorCaughtUp
	keyPromoted    = proto.TopicConfigMirrorPromotedOffsets
)

// stored is the state that a topic has at the destination.
type stored struct {
	hasChoices  bool // mirror run has stored keepHistory and own
	keepHistory bool
	own         []string // the settings that are not copied
	selection   string   // see storeSelection

	held          []string // this and heldSelection are explained in held.go
	heldSelection string

	problem, divergence string
	caughtUp            time.Time     // zero if unknown
	lagMax              time.Duration // 0 if the topic has no limit of its own

	agesPending bool // a promotion would put the ages into effect
	hasAges     bool
	ageStep     time.Duration // 0 if the topic needs no ages

	sourceID string
	promoted string // see promotedOffsets
}

func storedIn(d *pulsemq.TopicDescription) stored {
	keep := setting(d, keyKeepHistory)
	s := stored{hasChoices: keep.Source == pulsemq.ConfigSourceTopic, keepHistory: keep.Value == "true",
		own: ownSettings(d), held: heldIn(d), heldSelection: setting(d, keyHeldSelection).Value, lagMax: lagMaxOf(d),
		problem: setting(d, keyProblem).Value, divergence: setting(d, keyDivergence).Value,
		caughtUp: parseTime(setting(d, keyCaughtUp).Value), selection: setting(d, keySelection).Value,
		agesPending: strings.HasPrefix(setting(d, keyAges).Value, core.SourceAgesPending),
		hasAges:     setting(d, keyAges).Value != core.SourceAgesPending, ageStep: ageStep(d),
		sourceID: setting(d, keySource).Value}
	s.promoted, _ = splitPromoted(setting(d, keyPromoted).Value)
	if stateOf(d) != StateMirroring || isDemoted(d) { // only a copy can diverge, but a mirror may have missed the promotion
		s.divergence = ""
	}
	return s
}

func ownSettings(d *pulsemq.TopicDescription) []string {
	return strings.FieldsFunc(setting(d, keyOwnSettings).Value, func(c rune) bool { return c == ',' || c == ' ' })
}

func timeText(t time.Time) string { return t.UTC().Truncate(time.Millisecond).Format(time.RFC3339Nano) }

// parseTime returns the zero time if the text is invalid.
func parseTime(text string) time.Time {
	t, _ := time.Parse(time.RFC3339Nano, text)
	return t
}

// store changes a topic's state. An empty value removes its setting.
func (m *Mirror) store(ctx context.Context, topic string, values map[string]string) error {
	change := pulsemq.TopicChange{Set: map[string]string{}}
	for key, value := range values {
		if value == "" {
			change.Unset = append(change.Unset, key)
		} else {
			change.Set[key] = value
		}
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	_, err := m.admin.AlterTopic(ctx, topic, change)
	return err
}

// storeChoices adds this run's flags to a topic's choices. A flag that is left out changes nothing,
// because it may have been forgotten.
func (m *Mirror) storeChoices(ctx context.Context, d *pulsemq.TopicDescription, s *stored, config map[string]string) error {
	values := map[string]string{}
	if !s.hasChoices || m.options.KeepHistory && !s.keepHistory {
		s.keepHistory = m.options.KeepHistory
		values[keyKeepHistory] = strconv.FormatBool(s.keepHistory)
	}
	for _, key := range slices.Sorted(maps.Keys(config)) {
		if copied(key) && !slices.Contains(s.own, key) {
			s.own = append(s.own, key)
			values[keyOwnSettings] = strings.Join(s.own, ",")
		}
	}
	if s.caughtUp.IsZero() && !slices.ContainsFunc(d.Partitions, mayHaveMessages) {
		s.caughtUp = time.Now()
		values[keyCaughtUp] = timeText(s.caughtUp)
	}
	if len(values) == 0 {
		return nil
	}
	return m.store(ctx, d.Name, values)
}

func mayHaveMessages(p pulsemq.PartitionDescription) bool {
	return p.Err != nil || p.LogStartOffset < p.LogEndOffset
}
