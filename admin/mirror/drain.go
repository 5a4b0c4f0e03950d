package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// stillReadingAdvice covers both causes, because a consumer that has crashed looks like one that is reconnecting.
const stillReadingAdvice = "stop its consumers if they use Kafka's classic group protocol; " +
	"a consumer that has crashed is removed after its session timeout"

// drain waits until the groups of demoted topics are idle, and leaves them held (held.go). A hold ends a worker's
// leases, so the jobs in flight must end first. Consumers commit when the hold takes their partitions.
func (m *Mirror) drain(ctx context.Context, topics []string, o DemoteOptions) error {
	steps := []func(context.Context, []string) ([]Obstacle, error){
		m.runningJobs, m.watchFirstCommits(o.Wait / 2), m.holdOwnGroups, m.runningConsumers}
	for deadline := time.Now().Add(o.Wait); len(steps) > 0; {
		request, cancel := m.request(ctx)
		obstacles, err := steps[0](request, topics)
		if cancel(); ctx.Err() != nil {
			return fmt.Errorf("%w; the topics are demoted, but their groups may still be running, so run the command again", ctx.Err())
		}
		if err != nil {
			obstacles = append(obstacles, Obstacle{Reason: ReasonError, Text: errorText(err)})
		}
		if len(obstacles) == 0 {
			steps = steps[1:]
			continue
		}
		o.Waiting(obstacles)
		if time.Now().After(deadline) {
			return fmt.Errorf("the topics are demoted, but the command gave up after %v (--wait), so run it again: %s",
				o.Wait, obstacles[0].Text)
		}
		core.Sleep(ctx, m.options.Interval)
	}
	return nil
}

// eachOwnGroup calls visit for this cluster's selected groups. It ignores a group that is deleted meanwhile.
func (m *Mirror) eachOwnGroup(ctx context.Context, visit func(pulsemq.GroupListing) error) error {
	for g, err := range m.admin.ListGroups(ctx) {
		if err == nil && m.options.Groups.Has(g.Group) {
			if err = visit(g); err != nil {
				err = fmt.Errorf("group %s: %w", core.Quote(g.Group), err)
			}
		}
		if err != nil && !errors.Is(err, pulsemq.ErrUnknownGroup) {
			return err
		}
	}
	return nil
}

// runningJobs returns the groups that are running or dead-lettering a job of the topics.
func (m *Mirror) runningJobs(ctx context.Context, topics []string) (obstacles []Obstacle, _ error) {
	err := m.eachOwnGroup(ctx, func(g pulsemq.GroupListing) error {
		if g.Kind != pulsemq.GroupQueue {
			return nil
		}
		partitions, err := m.admin.DescribeQueue(ctx, g.Group)
		for _, p := range partitions {
			switch {
			case !slices.Contains(topics, p.Topic):
			case p.Err != nil:
				return p.Err
			case p.Leased+p.Dying > 0:
				obstacles = append(obstacles, Obstacle{ReasonGroup, g.Group,
					fmt.Sprintf("group %s still has jobs in flight in topic %s", core.Quote(g.Group), core.Quote(p.Topic))})
				return nil
			}
		}
		return err
	})
	return obstacles, err
}

// holdOwnGroups makes each topic hold the selected groups, and names those that have offsets or partitions in it.
func (m *Mirror) holdOwnGroups(ctx context.Context, topics []string) ([]Obstacle, error) {
	readers := map[string][]string{}
	err := m.eachOwnGroup(ctx, func(g pulsemq.GroupListing) error {
		reading, err := m.assignedTopics(ctx, g.Group)
		if err != nil {
			return err
		}
		offsets, err := m.admin.GroupOffsetsIn(ctx, g.Group, "")
		for _, o := range offsets {
			reading = append(reading, o.Topic)
		}
		for _, topic := range slices.Compact(slices.Sorted(slices.Values(reading))) {
			readers[topic] = append(readers[topic], g.Group)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return nil, inParallel(parallelMax, topics, func(topic string) error {
		d, err := m.admin.DescribeTopic(ctx, topic)
		if err == nil {
			err = m.holdSelected(ctx, &d)
		}
		if held := alsoHolding(&d, readers[topic]); err == nil && held != setting(&d, keyHeld).Value {
			_, err = m.admin.AlterTopic(ctx, topic, pulsemq.TopicChange{Set: map[string]string{keyHeld: held}})
		}
		return err
	})
}

// alsoHolding returns the value of keyHeld that adds some groups to a topic's.
func alsoHolding(d *pulsemq.TopicDescription, groups []string) string {
	held := heldIn(d)
	for _, group := range groups {
		if !slices.Contains(held, group) {
			held = append(held, group)
		}
	}
	text, _ := core.FormatHeldGroups(held)
	return text
}

// runningConsumers returns the consumer groups that still have partitions of the topics.
func (m *Mirror) runningConsumers(ctx context.Context, topics []string) (obstacles []Obstacle, _ error) {
	err := m.eachOwnGroup(ctx, func(g pulsemq.GroupListing) error {
		if g.Kind == pulsemq.GroupQueue {
			return nil
		}
		reading, err := m.assignedTopics(ctx, g.Group)
		if i := slices.IndexFunc(reading, func(topic string) bool { return slices.Contains(topics, topic) }); i >= 0 {
			obstacles = append(obstacles, Obstacle{ReasonGroup, g.Group, fmt.Sprintf("group %s is still reading topic %s; %s",
				core.Quote(g.Group), core.Quote(reading[i]), stillReadingAdvice)})
		}
		return err
	})
	return obstacles, err
}

// assignedTopics returns the topic of each partition that a group's members have or are giving up.
func (m *Mirror) assignedTopics(ctx context.Context, group string) ([]string, error) {
	d, err := m.admin.DescribeGroup(ctx, group)
	return topicsOf(&d), err
}

func topicsOf(d *pulsemq.GroupDescription) (topics []string) {
	for _, member := range d.Members {
		for _, p := range slices.Concat(member.Partitions, member.Leaving) {
			topics = append(topics, p.Topic)
		}
	}
	return topics
}
