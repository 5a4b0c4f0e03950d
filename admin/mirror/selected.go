package mirror

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// A mirror stores its selection with its topics, so that a promotion can distinguish a topic that was left out on
// purpose from one that should have been copied.

const keySelection = proto.TopicConfigMirrorSelection

// storeSelection only warns if the patterns are too long.
func (m *Mirror) storeSelection(ctx context.Context, d *pulsemq.TopicDescription) error {
	text := cmp.Or(strings.Join(m.options.Topics.patterns, " "), "*")
	for _, pattern := range m.options.Topics.excluded {
		text += " !" + pattern
	}
	if setting(d, keySelection).Value == text {
		return nil
	}
	_, err := m.admin.AlterTopic(ctx, d.Name, pulsemq.TopicChange{Set: map[string]string{keySelection: text}})
	if errors.Is(err, pulsemq.ErrInvalidConfig) {
		m.warnOfSelection.Do(func() {
			m.options.Log.Warn("cannot store which topics are selected, so check pulsectl mirror status before you promote", "error", err)
		})
		return nil
	}
	return err
}

// uncopied returns a topic without a mirror that the promotion names, or that mirror run has selected along with one
// of the promotion's topics. It returns nil if there is none. The caller holds m.mu.
func (m *Mirror) uncopied(p *Promotion) *topic {
	selections := map[string]Selection{}
	for _, t := range m.topics {
		text := t.stored.selection
		if _, parsed := selections[text]; text != "" && !parsed {
			selections[text] = parseSelection(text)
		}
	}
	if len(selections) == 0 && len(m.options.Topics.patterns) > 0 { // the mirror could not store its own
		selections[""] = m.options.Topics
	}
	for _, name := range p.NotMirrored {
		selected := slices.Contains(m.options.Topics.patterns, name)
		for _, s := range selections {
			selected = selected || s.Has(name) && !s.isInternal(name)
		}
		if t := m.topics[name]; selected && t != nil && t.state != StateUnreadable { // the promotion waits for those
			return t
		}
	}
	return nil
}

// SelectsTopic reports whether a mirror with a stored selection copies a topic. An empty selection may copy any.
func SelectsTopic(selection, topic string) bool {
	s := parseSelection(selection)
	return s.Has(topic) && !s.isInternal(topic)
}

func parseSelection(text string) Selection {
	var include, exclude []string
	for pattern := range strings.FieldsSeq(text) {
		if excluded, is := strings.CutPrefix(pattern, "!"); is {
			exclude = append(exclude, excluded)
		} else {
			include = append(include, pattern)
		}
	}
	return Select(include, exclude)
}
