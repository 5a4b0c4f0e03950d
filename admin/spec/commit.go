package spec

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

var (
	// ErrStale means that the cluster has changed since the plan was made. Nothing was changed, so make a new plan.
	ErrStale = errors.New("another client is changing the same topics, groups or principals")
	// ErrOldBroker means that the broker can neither validate nor commit a plan.
	ErrOldBroker = errors.New("the broker is too old to judge a file: upgrade all nodes, and then run pulsectl upgrade finalize")
)

// Epoch returns the value for Plan.Epoch. Call it before you read anything that the plan depends on.
func (t Target) Epoch(ctx context.Context) (uint64, error) {
	result, err := t.submit(ctx, pulsemq.Changes{ValidateOnly: true})
	if errors.Is(err, pulsemq.ErrUnknownCommand) {
		return 0, ErrOldBroker
	}
	return result.MetadataEpoch, err
}

func (t Target) submit(ctx context.Context, c pulsemq.Changes) (pulsemq.ChangesResult, error) {
	return within(ctx, t, func(ctx context.Context) (pulsemq.ChangesResult, error) { return t.Admin.ApplyChanges(ctx, c) })
}

// all returns pointers to the plan's changes.
func (p *Plan) all() []*Change {
	all := make([]*Change, len(p.Changes))
	for i := range p.Changes {
		all[i] = &p.Changes[i]
	}
	return all
}

// itemsOf returns the items of changes. If acceptLosses is set, each accepts the harm that its Loss has reported.
func itemsOf(changes []*Change, acceptLosses bool) []pulsemq.ChangeItem {
	items := make([]pulsemq.ChangeItem, len(changes))
	for i, c := range changes {
		items[i] = c.item
		items[i].AllowDataLoss = acceptLosses && c.Loss != ""
	}
	return items
}

// Validate has the broker judge a plan, and adds its problems, denials and losses to the plan. It changes nothing.
func (t Target) Validate(ctx context.Context, p *Plan) error {
	err := t.validate(ctx, p, p.all())
	if isTooLarge(err) {
		p.TooLarge = true
		err = t.validateInParts(ctx, p)
	}
	p.Changes = slices.DeleteFunc(p.Changes, func(c Change) bool { return c.Unresolved })
	return err
}

// validate has the broker judge some or all of a plan's changes in one request.
func (t Target) validate(ctx context.Context, p *Plan, part []*Change) error {
	result, err := t.submit(ctx, pulsemq.Changes{Items: itemsOf(part, false), MetadataEpoch: p.Epoch, ValidateOnly: true})
	if errors.Is(err, pulsemq.ErrStaleEpoch) {
		return ErrStale
	} else if err != nil {
		return fmt.Errorf("validate the changes: %w", err)
	}
	incomplete := p.lacksDeadLetterTopic(part)
	for _, problem := range result.Problems {
		c := new(Change) // stands for the result as a whole
		if i := int(problem.Item); i >= 0 && i < len(part) {
			c = part[i]
		}
		if incomplete && mayFollowFromMissingTopic(c, problem.Error.Code) {
			continue
		}
		if err := p.addVerdict(c, &problem.Error); err != nil {
			return err
		}
	}
	return nil
}

// addVerdict records a problem that the broker has with a change.
func (p *Plan) addVerdict(c *Change, problem *proto.Error) error {
	text := problem.Text
	if text == "" {
		text = problem.Code.Error()
	}
	switch problem.Code {
	case proto.CodeNotAllowed:
		p.Denials = append(p.Denials, Problem{c.at, text})
	case proto.CodeUnconfirmedDataLoss:
		if c.Loss != "" {
			c.Loss += ", and "
		}
		c.Loss += text
	case proto.CodeTopicExists:
		if c.hidden == "" {
			return ErrStale
		}
		p.Denials = append(p.Denials, Problem{c.at, c.hidden})
		*c = notCompared(KindTopic, c.Name, "the topic", c.at, c.hidden)
		p.Unresolved = append(p.Unresolved, *c)
	default:
		p.Problems = append(p.Problems, Problem{c.at, text})
	}
	return nil
}

// Commit makes all of a plan's atomic changes or none, and accepts their Loss. It reports whether the plan was the only
// change of the metadata since its epoch.
func (t Target) Commit(ctx context.Context, p *Plan) (undisturbed bool, err error) {
	epoch, err := t.commit(ctx, p.all(), p.Epoch)
	expected := p.Epoch
	if len(p.Atomic()) > 0 {
		expected++
	}
	return err == nil && epoch == expected, err
}

// commit makes validated changes in one request, and returns the new epoch.
func (t Target) commit(ctx context.Context, changes []*Change, epoch uint64) (uint64, error) {
	result, err := t.submit(ctx, pulsemq.Changes{Items: itemsOf(changes, true), MetadataEpoch: epoch})
	switch {
	case len(result.Problems) > 0, errors.Is(err, pulsemq.ErrStaleEpoch), errors.Is(err, pulsemq.ErrTopicExists):
		return 0, fmt.Errorf("%w (%v)", ErrStale, err) // the next plan's validation reports any problem with its line
	case errors.Is(err, pulsemq.ErrUnknownCommand):
		return 0, ErrOldBroker
	case errors.Is(err, pulsemq.ErrInvalidRequest):
		return 0, err
	case err != nil:
		return 0, fmt.Errorf("%w; the changes take effect together or not at all, so run diff to see which", err)
	}
	return result.MetadataEpoch, nil
}

// Run carries out one of a committed plan's LaterSteps. Repeating it is harmless.
func (t Target) Run(ctx context.Context, step *Change) error {
	_, err := within(ctx, t, func(ctx context.Context) (any, error) { return nil, step.run(ctx, t.Admin) })
	return err
}
