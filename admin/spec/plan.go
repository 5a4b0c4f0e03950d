package spec

import (
	"context"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// Options say how a cluster is compared with its wanted state.
type Options struct {
	// Prune deletes the topics and schedules that are not wanted, and resets the settings of such groups
	// once they read no topic.
	Prune  bool
	Ignore Ignore
	// Standby leaves the topics, groups and schedules to a mirror that has yet to start.
	Standby bool
	// Mirrored reports whether a mirror copies a topic setting from its source.
	Mirrored func(key string) bool
	// Selects reports whether a mirror with a value of mirror.selection copies a topic. Nil selects all.
	Selects func(selection, topic string) bool
	// Caller is the principal that would apply the changes.
	Caller Caller
}

// The kinds of things that a Change is about.
const (
	KindTopic     = "topic"
	KindGroup     = "group"
	KindPrincipal = "principal"
)

// Change is one step of a Plan.
type Change struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	Text string `json:"change"`
	// Loss says how the change can lose or reorder messages. It is empty if the change is safe.
	Loss string `json:"data_loss,omitempty"`
	// Unresolved marks a difference that applying leaves as it is, or something that could not be compared.
	Unresolved bool `json:"unresolved,omitempty"`
	// Cron is the expression of the schedule that the change sets, if any.
	Cron string `json:"-"`

	at       path
	needs    []need
	validate request // nil if the broker can't validate the change in advance
	send     request
	// These are nil unless the broker can refuse the change for its losses.
	countLoss    func(context.Context, *pulsemq.Admin) (string, error)
	sendWithLoss request
}

type request func(context.Context, *pulsemq.Admin) error

// Path returns the keys that lead to the change's cause in the file.
func (c *Change) Path() []string { return c.at }

// Plan is the difference between a cluster and its wanted state.
type Plan struct {
	Changes    []Change  // in the order in which to apply them
	Unresolved []Change  // if there are any, the cluster may still differ after the changes
	Problems   []Problem // mistakes in the wanted state; if there are any, the changes must not be applied
	Denials    []Problem // the permissions that the caller lacks; if there are any, the changes must not be applied
	Warnings   []Problem // effects that the file's author may not expect
	Notes      []string  // the parts of the wanted state that are left to a mirror
}

// planner makes a Plan without any I/O.
type planner struct {
	Options
	wanted Cluster // expanded
	actual *state

	prunesTopics, prunesGroups bool
	role                       role
	changing                   map[string]bool // the topics that the changes so far create or alter

	changes, unresolved         []Change
	problems, denials, warnings problems
	notes                       []string
}

func (p *planner) add(c Change) { p.changes = append(p.changes, c) }

func (p *planner) leave(kind, name string, at path, format string, args ...any) {
	p.unresolved = append(p.unresolved, Change{Kind: kind, Name: name, Text: fmt.Sprintf(format, args...), Unresolved: true, at: at})
}

// mayCompare reports whether the caller may read a part of a topic or group. If not, the plan can be neither
// clean nor applied.
func (p *planner) mayCompare(kind, name, part string, at path, needs ...need) bool {
	missing := p.Caller.lacks(needs...)
	if len(missing) > 0 {
		p.leave(kind, name, at, "%s was not compared, because %s", part, missing[0])
		p.denials.add(at, "%s", missing[0])
	}
	return len(missing) == 0
}

func newPlanner(c Cluster, o Options) *planner {
	p := &planner{Options: o, changing: map[string]bool{},
		prunesTopics: o.Prune && !o.Standby && (c.Topics != nil || c.Queues != nil),
		prunesGroups: o.Prune && !o.Standby && c.Groups != nil}
	p.wanted = c.expand(&p.problems)
	return p
}

// Plan compares the cluster with a wanted state, and has the broker validate the changes. It changes nothing.
func (t Target) Plan(ctx context.Context, wanted Cluster, o Options) (*Plan, error) {
	p := newPlanner(wanted, o)
	actual, err := t.read(ctx, p.scope())
	if err != nil {
		return nil, err
	}
	t.readDefaults(ctx, actual)
	plan := p.plan(actual)
	if len(plan.Problems) > 0 { // the broker would repeat them
		return plan, nil
	}
	_, errs := operate.InParallel(plan.Changes, func(c Change) (any, error) { return nil, t.send(ctx, c.validate) })
	changes := plan.Changes
	plan.Changes = nil
	for i, c := range changes {
		err := errs[i]
		if errors.Is(err, pulsemq.ErrTopicExists) && !p.mayCompare(KindTopic, c.Name, "the topic", c.at, onTopic(c.Name, proto.RightSee)) {
			continue // the topic is hidden from the caller
		}
		if plan.Changes = append(plan.Changes, c); err == nil {
			continue
		}
		if errors.Is(err, pulsemq.ErrNotAllowed) {
			p.denials.add(c.at, "%v", err)
		} else if errors.Is(err, pulsemq.ErrTopicExists) {
			return nil, fmt.Errorf("topic %s exists, but was not listed: another client has just created it, or you may not see it; nothing was changed", c.Name)
		} else if _, rejected := proto.CodeOf(err); rejected && !pulsemq.Retriable(err) {
			plan.Problems = append(plan.Problems, Problem{c.at, err.Error()})
		} else {
			return nil, fmt.Errorf("validate the change of %s %s: %w", c.Kind, c.Name, err)
		}
	}
	plan.Unresolved, plan.Denials = p.unresolved, p.denials
	if len(plan.Problems) > 0 {
		return plan, nil
	}
	return plan, t.countLosses(ctx, plan.Changes)
}

// Apply makes one change of a plan, and accepts its Loss. If the change has become harmful since it was planned
// without a Loss, the broker refuses it.
func (t Target) Apply(ctx context.Context, c *Change) error {
	if c.Loss != "" && c.sendWithLoss != nil {
		return t.send(ctx, c.sendWithLoss)
	}
	return t.send(ctx, c.send)
}

func (t Target) send(ctx context.Context, r request) error {
	if r == nil {
		return nil
	}
	_, err := within(ctx, t, func(ctx context.Context) (any, error) { return nil, r(ctx, t.Admin) })
	return err
}

func (p *planner) scope() scope {
	impliesGroups := false
	for _, g := range p.wanted.Groups {
		impliesGroups = impliesGroups || g.implied
	}
	return scope{
		schedules: func(name string) bool {
			t, wanted := p.wanted.Topics[name]
			return len(t.Schedules) > 0 || wanted && p.Prune
		},
		group: func(name string) bool { // a new group is compared with the other groups of its topics
			return len(p.wanted.Groups) > 0 || p.Prune
		},
		groupSettings: func(name string) bool {
			return p.Caller.has(onGroup(name, access.DescribeConfigs).unlessDenied())
		},
		needsGroup: func(name string) bool {
			_, wanted := p.wanted.Groups[name]
			return wanted || impliesGroups || p.Prune
		},
		messages: func(topic string) bool { return p.Caller.has(onTopic(topic, proto.RightConsume)) },
	}
}

// plan orders the changes so that a dead-letter topic exists before its first use, and a group starts,
// with its settings, before a schedule can produce a job. Deletions come last.
func (p *planner) plan(actual *state) *Plan {
	p.actual = actual
	p.findRole()
	p.translateKafkaSettings()
	p.inheritDenies()
	topics := deadLettersFirst(sortedKeys(p.wanted.Topics),
		func(name string) string { return p.wanted.Topics[name].Config[keyDeadLetter] })
	for _, name := range topics {
		p.planTopic(name)
	}
	p.planGroups()
	for _, name := range topics {
		before := len(p.changes)
		if p.planSchedules(name); p.leftToMirror(name) {
			p.changes = p.changes[:before] // the schedules were only checked
		}
	}
	p.planDeletions()
	p.warnOfHiddenObjects()
	p.noteMirrors()
	for i := range p.changes {
		c := &p.changes[i]
		for _, text := range p.Caller.lacks(c.needs...) {
			p.denials.add(c.at, "%s", text)
			c.validate = nil // the broker would repeat it
		}
	}
	return &Plan{Changes: p.changes, Unresolved: p.unresolved, Problems: p.problems, Denials: p.denials,
		Warnings: p.warnings, Notes: p.notes}
}

// warnOfHiddenObjects says that pruning is partial. That is no difference, because teams that share a cluster
// each prune only what they may see.
func (p *planner) warnOfHiddenObjects() {
	const text = "--prune compares only the %[1]ss that %[2]s may see; comparing all needs the see permission on %[1]s:*"
	if p.prunesTopics && !p.Caller.has(onTopic("", proto.RightSee)) {
		p.warnings.add(nil, text, KindTopic, p.Caller.Name)
	}
	if p.prunesGroups && !p.Caller.has(onGroup("", proto.RightSee)) {
		p.warnings.add(nil, text, KindGroup, p.Caller.Name)
	}
}

// deadLettersFirst orders topics so that each follows its dead-letter topic, if that is among them.
func deadLettersFirst(names []string, deadLetterTopic func(string) string) (ordered []string) {
	pending := map[string]bool{}
	for _, name := range names {
		pending[name] = true
	}
	var visit func(string)
	visit = func(name string) {
		if pending[name] {
			pending[name] = false
			visit(deadLetterTopic(name))
			ordered = append(ordered, name)
		}
	}
	for _, name := range names {
		visit(name)
	}
	return ordered
}
