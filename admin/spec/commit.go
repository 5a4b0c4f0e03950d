package spec

import (
	"cmp"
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

// itemsOf returns the items of changes. If acceptLosses is set, each accepts the harm that its Loss has reported.
func itemsOf(changes []Change, acceptLosses bool) []pulsemq.ChangeItem {
	items := make([]pulsemq.ChangeItem, len(changes))
	for i, c := range changes {
		items[i] = c.item
		items[i].AllowDataLoss = acceptLosses && c.Loss != ""
	}
	return items
}

func isTooLarge(err error) bool {
	rejection, ok := errors.AsType[*proto.Error](err)
	return ok && rejection.Code == proto.CodeInvalidRequest && rejection.Limit > 0
}

// Validate has the broker judge a plan, and adds its problems, denials and losses to the plan. It changes nothing.
func (t Target) Validate(ctx context.Context, p *Plan) error {
	err := t.validate(ctx, p, p.Changes)
	p.Changes = slices.DeleteFunc(p.Changes, func(c Change) bool { return c.Unresolved })
	return err
}

// validate splits changes that are too large. A part can depend on the others, so only its denials and losses count.
func (t Target) validate(ctx context.Context, p *Plan, changes []Change) error {
	result, err := t.submit(ctx, pulsemq.Changes{Items: itemsOf(changes, false), MetadataEpoch: p.Epoch, ValidateOnly: true})
	switch half := len(changes) / 2; {
	case isTooLarge(err) && half > 0:
		p.TooLarge = cmp.Or(p.TooLarge, err)
		if err := t.validate(ctx, p, changes[:half]); err != nil {
			return err
		}
		return t.validate(ctx, p, changes[half:])
	case errors.Is(err, pulsemq.ErrStaleEpoch):
		return ErrStale
	case err != nil:
		return fmt.Errorf("validate the changes: %w", err)
	}
	for _, problem := range result.Problems {
		if code := problem.Error.Code; p.TooLarge != nil && code != proto.CodeNotAllowed && code != proto.CodeUnconfirmedDataLoss {
			continue
		}
		c := new(Change) // stands for the result as a whole
		if i := int(problem.Item); i >= 0 && i < len(changes) {
			c = &changes[i]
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
	result, err := t.submit(ctx, pulsemq.Changes{Items: itemsOf(p.Changes, true), MetadataEpoch: p.Epoch})
	switch {
	case len(result.Problems) > 0, errors.Is(err, pulsemq.ErrStaleEpoch), errors.Is(err, pulsemq.ErrTopicExists):
		return false, fmt.Errorf("%w (%v)", ErrStale, err) // the plan was valid a moment ago
	case errors.Is(err, pulsemq.ErrUnknownCommand):
		return false, ErrOldBroker
	case errors.Is(err, pulsemq.ErrInvalidRequest):
		return false, err
	case err != nil:
		return false, fmt.Errorf("%w; the changes take effect together or not at all, so run diff to see which", err)
	}
	expected := p.Epoch
	if len(p.Atomic()) > 0 {
		expected++
	}
	return result.MetadataEpoch == expected, nil
}

// Run carries out one of a committed plan's LaterSteps. Repeating it is harmless.
func (t Target) Run(ctx context.Context, step *Change) error {
	_, err := within(ctx, t, func(ctx context.Context) (any, error) { return nil, step.run(ctx, t.Admin) })
	return err
}

// CreateTopicsFirst creates the new topics of a plan that is TooLarge, in several steps, and calls created after each.
// A new plan then has only the remaining changes. It creates nothing if those are too large as well.
func (t Target) CreateTopicsFirst(ctx context.Context, p *Plan, created func([]Change) error) error {
	creates := func(c Change) bool { return c.item.Op == proto.ChangeOpCreateTopic }
	creations := slices.DeleteFunc(slices.Clone(p.Changes), func(c Change) bool { return !creates(c) })
	if len(creations) == 0 {
		return p.TooLarge
	}
	remainder := itemsOf(slices.DeleteFunc(slices.Clone(p.Changes), creates), true)
	if _, err := t.submit(ctx, pulsemq.Changes{Items: remainder, ValidateOnly: true}); err != nil {
		return fmt.Errorf("validate the changes other than the new topics: %w", err)
	}
	return t.createTopics(ctx, creations, created)
}

func (t Target) createTopics(ctx context.Context, creations []Change, created func([]Change) error) error {
	_, err := t.submit(ctx, pulsemq.Changes{Items: itemsOf(creations, true)})
	switch half := len(creations) / 2; {
	case err == nil:
		return created(creations)
	case !isTooLarge(err) || half == 0:
		return fmt.Errorf("create the new topics: %w", err)
	default:
		if err := t.createTopics(ctx, creations[:half], created); err != nil {
			return err
		}
		return t.createTopics(ctx, creations[half:], created)
	}
}
