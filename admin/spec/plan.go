package spec

import (
	"context"
	"fmt"
	"slices"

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
	// Reader is the principal that compares them.
	Reader Reader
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

	at   path
	item pulsemq.ChangeItem
	// run is set for a step that follows the atomic change, because it is stored in partitions. Its item only checks
	// the permissions.
	run func(context.Context, *pulsemq.Admin) error
	// hidden says why the reader can't see the new topic or the group. It is empty if the reader can.
	hidden string
}

// Hidden reports whether the reader can't see the effect of the change.
func (c *Change) Hidden() bool { return c.hidden != "" }

// Access returns the change of a principal, or nil.
func (c *Change) Access() *proto.AccessChange { return c.item.Access }

// Path returns the keys that lead to the change's cause in the file.
func (c *Change) Path() []string { return c.at }

// Plan is the difference between a cluster and its wanted state.
type Plan struct {
	// Epoch is the metadata epoch from before the cluster was read. With 0, the plan is never stale.
	Epoch uint64
	// TooLarge is set if the changes don't fit in one request, so the new topics must be created first.
	TooLarge bool

	Changes    []Change  // first the Atomic ones, and then the LaterSteps
	Unresolved []Change  // if there are any, the cluster may still differ after the changes
	Problems   []Problem // mistakes in the wanted state; if there are any, the changes must not be applied
	Denials    []Problem // missing permissions and exceeded limits; if there are any, the changes must not be applied
	Warnings   []Problem // effects that the file's author may not expect
	Notes      []string  // the parts of the wanted state that are left to a mirror
}

// Atomic returns the changes that Target.Commit makes.
func (p *Plan) Atomic() []Change {
	if i := slices.IndexFunc(p.Changes, func(c Change) bool { return c.run != nil }); i >= 0 {
		return p.Changes[:i:i]
	}
	return p.Changes
}

// LaterSteps returns the changes for Target.Run, which start groups and change schedules.
func (p *Plan) LaterSteps() []Change { return p.Changes[len(p.Atomic()):] }

// AddAccess adds changes of principals to the atomic ones.
func (p *Plan) AddAccess(changes []proto.AccessChange, describe func(*proto.AccessChange) (name, text string)) {
	var added []Change
	for _, c := range changes {
		name, text := describe(&c)
		added = append(added, Change{Kind: KindPrincipal, Name: name, Text: text, at: path{"access", name},
			item: pulsemq.ChangeItem{Op: proto.ChangeOpAlterAccess, Access: &c}})
	}
	p.Changes = slices.Concat(p.Atomic(), added, p.LaterSteps())
}

// planner makes a Plan without any I/O.
type planner struct {
	Options
	wanted Cluster // expanded
	actual *state

	prunesTopics, prunesGroups bool
	role                       role

	changes, steps, unresolved  []Change
	problems, denials, warnings problems
	notes                       []string
}

func (p *planner) add(c Change) {
	if c.run != nil {
		p.steps = append(p.steps, c)
	} else {
		p.changes = append(p.changes, c)
	}
}

func (p *planner) leave(kind, name string, at path, format string, args ...any) {
	p.unresolved = append(p.unresolved, Change{Kind: kind, Name: name, Text: fmt.Sprintf(format, args...), Unresolved: true, at: at})
}

// mayCompare reports whether the caller may read a part of a topic or group. If not, the plan can be neither
// clean nor applied.
func (p *planner) mayCompare(kind, name, part string, at path, needs ...need) bool {
	reason := p.Reader.lacks(needs...)
	if reason != "" {
		p.unresolved = append(p.unresolved, notCompared(kind, name, part, at, reason))
		p.denials.add(at, "%s", reason)
	}
	return reason == ""
}

func notCompared(kind, name, part string, at path, reason string) Change {
	return Change{Kind: kind, Name: name, Text: part + " was not compared, because " + reason, Unresolved: true, at: at}
}

func newPlanner(c Cluster, o Options) *planner {
	p := &planner{Options: o,
		prunesTopics: o.Prune && !o.Standby && (c.Topics != nil || c.Queues != nil),
		prunesGroups: o.Prune && !o.Standby && c.Groups != nil}
	p.wanted = c.expand(&p.problems)
	return p
}

// Plan compares the cluster with a wanted state. It changes nothing.
func (t Target) Plan(ctx context.Context, wanted Cluster, o Options) (*Plan, error) {
	p := newPlanner(wanted, o)
	actual, err := t.read(ctx, p.scope())
	if err != nil {
		return nil, err
	}
	t.readDefaults(ctx, actual)
	return p.plan(actual), nil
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
			return p.Reader.has(onGroup(name, access.DescribeConfigs).unlessDenied())
		},
		needsGroup: func(name string) bool {
			_, wanted := p.wanted.Groups[name]
			return wanted || impliesGroups || p.Prune
		},
		messages: func(topic string) bool { return p.Reader.has(onTopic(topic, proto.RightConsume)) },
	}
}

// plan orders the changes so that a dead-letter topic exists before its first use, and is deleted after its last.
// A group starts before a schedule can produce a job.
func (p *planner) plan(actual *state) *Plan {
	p.actual = actual
	p.findRole()
	p.translateKafkaSettings()
	topics := deadLettersFirst(sortedKeys(p.wanted.Topics),
		func(name string) string { return p.wanted.Topics[name].Config[keyDeadLetter] })
	for _, name := range topics {
		p.planTopic(name)
	}
	p.planGroups()
	for _, name := range topics {
		before := len(p.steps)
		if p.planSchedules(name); p.leftToMirror(name) {
			p.steps = p.steps[:before] // the schedules were only checked
		}
	}
	p.planDeletions()
	p.warnOfHiddenObjects()
	p.noteMirrors()
	return &Plan{Changes: slices.Concat(p.changes, p.steps), Unresolved: p.unresolved, Problems: p.problems, Denials: p.denials,
		Warnings: p.warnings, Notes: p.notes}
}

// warnOfHiddenObjects says that pruning is partial. That is no difference, because teams that share a cluster
// each prune only what they may see.
func (p *planner) warnOfHiddenObjects() {
	const text = "--prune compares only the %[1]ss that %[2]s may see; comparing all needs the see permission on %[1]s:*"
	if p.prunesTopics && !p.Reader.has(onTopic("", proto.RightSee)) {
		p.warnings.add(nil, text, KindTopic, p.Reader.Name)
	}
	if p.prunesGroups && !p.Reader.has(onGroup("", proto.RightSee)) {
		p.warnings.add(nil, text, KindGroup, p.Reader.Name)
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
