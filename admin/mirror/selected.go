package mirror

import (
	"context"
	"errors"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// A mirror stores its selection with its topics, so that a promotion can distinguish a topic that was left out on
// purpose from one that should have been copied.

const keySelection = proto.TopicConfigMirrorSelection

// storeSelection does nothing if the destination is below feature level 10.
func (m *Mirror) storeSelection(ctx context.Context, d *pulsemq.TopicDescription) error {
	text := strings.Join(m.options.Topics.patterns, " ")
	if text == "" {
		text = "*"
	}
	for _, pattern := range m.options.Topics.excluded {
		text += " !" + pattern
	}
	if stored := setting(d, keySelection); stored.Key == "" || stored.Value == text {
		return nil
	}
	_, err := m.admin.AlterTopic(ctx, d.Name, pulsemq.TopicChange{Set: map[string]string{keySelection: text}})
	if errors.Is(err, pulsemq.ErrInvalidConfig) {
		return nil
	}
	return err
}

// uncopied returns a topic that the mirror of one of a promotion's topics should also have copied, or nil. The
// caller holds m.mu.
func (m *Mirror) uncopied(p *Promotion) *topic {
	selections := map[string]Selection{}
	for _, s := range p.Topics {
		if text := m.topics[s.Topic].stored.selection; text != "" {
			selections[text] = parseSelection(text)
		}
	}
	for _, name := range p.NotMirrored {
		for _, s := range selections {
			if t := m.topics[name]; t != nil && (t.state == StateMissing || t.state == StateSkipped) && s.Has(name) {
				return t
			}
		}
	}
	return nil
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
