package spec

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// A plan that is too large for one request is validated in the same parts in which it is applied: the new topics in
// as many as they need, and then the remainder in one.

func isTooLarge(err error) bool {
	rejection, ok := errors.AsType[*proto.Error](err)
	return ok && rejection.Code == proto.CodeInvalidRequest && rejection.Limit > 0
}

// inParts calls send with the changes, in order. It halves each part that is too large.
func inParts(changes []*Change, send func([]*Change) error) error {
	err, half := send(changes), len(changes)/2
	if !isTooLarge(err) || half == 0 {
		return err
	}
	if err := inParts(changes[:half], send); err != nil {
		return err
	}
	return inParts(changes[half:], send)
}

// split separates the creations of topics from the other changes.
func split(changes []*Change) (creations, remainder []*Change) {
	for _, c := range changes {
		if c.item.Op == proto.ChangeOpCreateTopic {
			creations = append(creations, c)
		} else {
			remainder = append(remainder, c)
		}
	}
	return creations, remainder
}

func (t Target) validateInParts(ctx context.Context, p *Plan) error {
	creations, remainder := split(p.all())
	err := inParts(creations, func(part []*Change) error { return t.validate(ctx, p, part) })
	if err == nil {
		err = t.validate(ctx, p, remainder)
	}
	if isTooLarge(err) {
		p.Denials = append(p.Denials, Problem{Text: err.Error()})
		return nil
	}
	return err
}

// lacksDeadLetterTopic reports whether a part of the plan uses a dead-letter topic that another part creates.
func (p *Plan) lacksDeadLetterTopic(part []*Change) bool {
	missing := map[string]bool{}
	for _, c := range p.Changes {
		if c.item.Op == proto.ChangeOpCreateTopic {
			missing[c.Name] = true
		}
	}
	isMissing := func(s proto.TopicConfig) bool { return s.Key == keyDeadLetter && missing[s.Value] }
	for _, c := range part {
		if c.item.Op == proto.ChangeOpCreateTopic {
			delete(missing, c.Name) // it precedes its first use
		}
		if slices.ContainsFunc(c.item.Set, isMissing) {
			return true
		}
	}
	return false
}

// mayFollowFromMissingTopic reports whether a missing dead-letter topic can cause a problem. The setting that names
// the topic is invalid, so the previous dead-letter topic stays in use and can't be deleted.
func mayFollowFromMissingTopic(c *Change, code proto.Code) bool {
	return code == proto.CodeInvalidConfig || code == proto.CodeInvalidRequest && c.item.Op == proto.ChangeOpDeleteTopic
}

// CreateTopicsFirst creates the new topics of a plan that is TooLarge, in several steps, and calls created after each.
// A new plan then has only the remaining changes.
func (t Target) CreateTopicsFirst(ctx context.Context, p *Plan, created func([]Change) error) error {
	creations, _ := split(p.all())
	return inParts(creations, func(part []*Change) error {
		if _, err := t.commit(ctx, part, 0); err != nil { // the earlier steps have changed the epoch
			return fmt.Errorf("create the new topics: %w", err)
		}
		var topics []Change
		for _, c := range part {
			topics = append(topics, *c)
		}
		return created(topics)
	})
}
