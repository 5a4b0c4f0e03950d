package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// A mirror topic without keyHeldSelection holds groups only by name, so others may be running there on purpose.
// Giving it a selection would stop them until the promotion.

// checkRunningGroups fails if the mirror would stop such a group, unless Options.HoldGroups allows that. It waits for a
// destination that can't list its groups.
func (m *Mirror) checkRunningGroups(ctx context.Context, topics []sourceTopic) error {
	for wait := retryWaitMin; !m.options.HoldGroups && ctx.Err() == nil; wait = min(2*wait, retryWaitMax) {
		groups, err := m.runningGroups(ctx, topics)
		if len(groups) > 0 {
			return fmt.Errorf("the mirror would stop groups that are reading its topics here: %s; add --exclude-group for each one to keep it running, or --hold-groups to stop them until the promotion",
				strings.Join(groups, ", "))
		}
		if err == nil {
			break
		}
		m.warn("cannot find out which groups are running at the destination; retrying", err)
		core.Sleep(ctx, wait)
	}
	return nil
}

// runningGroups returns the quoted names of the selected groups that are reading a mirror topic without a selection.
func (m *Mirror) runningGroups(ctx context.Context, topics []sourceTopic) (groups []string, _ error) {
	var mu sync.Mutex
	heldByName := map[string][]string{} // by topic
	err := inParallel(parallelMax, topics, func(t sourceTopic) error {
		ctx, cancel := m.request(ctx)
		defer cancel()
		d, err := m.admin.DescribeTopic(ctx, t.name)
		if errors.Is(err, pulsemq.ErrUnknownTopic) || lasting(err) { // the topic's own check reports a rejection
			return nil
		}
		if err == nil && stateOf(&d) == StateMirroring && setting(&d, keyHeldSelection).Value == "" {
			mu.Lock()
			defer mu.Unlock()
			heldByName[t.name] = heldIn(&d)
		}
		return err
	})
	if err != nil || len(heldByName) == 0 {
		return nil, err
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	err = m.eachOwnGroup(ctx, func(g pulsemq.GroupListing) error {
		if g.Members == 0 {
			return nil
		}
		reading, err := m.assignedTopics(ctx, g.Group)
		if slices.ContainsFunc(reading, func(topic string) bool {
			held, found := heldByName[topic]
			return found && !slices.Contains(held, g.Group)
		}) {
			groups = append(groups, core.Quote(g.Group))
		}
		return err
	})
	slices.Sort(groups)
	return groups, err
}
