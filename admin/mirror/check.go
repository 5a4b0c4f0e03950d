package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Severity says how much a Difference matters.
type Severity string

const (
	// Critical stops the mirror or an application, or leaves data unprotected.
	Critical Severity = "critical"
	// Unchecked is something that the check could not read.
	Unchecked Severity = "unchecked"
	// Warning is a difference that may be acceptable.
	Warning Severity = "warning"
)

// Difference is something that would behave differently at the destination.
type Difference struct {
	Severity Severity `json:"severity"`
	Kind     string   `json:"kind"`  // cluster, topic, group, size, acl, user or quota
	Names    []string `json:"names"` // of everything that has this difference
	Text     string   `json:"difference"`
	Advice   string   `json:"advice"`
}

// differenceKey is equal for differences that differ only in their names.
type differenceKey struct {
	severity           Severity
	kind, text, advice string
}

// check is one comparison of the two clusters.
type check struct {
	*Mirror
	here destination

	results  sync.Mutex // guards the rest while the topics are checked
	found    map[differenceKey]*Difference
	replicas map[string]int // by topic: the replicas that it has or would get
	tiered   map[string]bool
	mirrors  map[string]bool // the topics that are already being mirrored from PulseMQ
	failback map[string]bool // those of them whose source is a promoted copy of the destination's topic
}

// Check lists what would behave differently at the destination, most severe first. It changes neither cluster.
func (m *Mirror) Check(ctx context.Context) ([]Difference, error) {
	topics, err := m.connect(ctx)
	if err != nil {
		return nil, err
	}
	c := newCheck(m)
	if len(topics) == 0 {
		_ = m.identifySource(ctx) // otherwise, the selected topics' settings identify it
	}
	c.checkPatterns(topics)
	c.readDestination(ctx)
	c.checkHidden(ctx)
	eachInParallel(parallelMax, topics, func(t sourceTopic) {
		c.compareTopic(ctx, t)
	})
	c.checkSizes(ctx, topics)
	c.checkBrokers(ctx)
	if c.source.isPulseMQ.Load() {
		c.checkStandbyTopics(ctx, topics)
		c.checkStandbySettings(ctx)
	}
	c.checkConsumers(ctx)
	c.checkAccess(ctx)
	return c.differences(), ctx.Err()
}

func newCheck(m *Mirror) *check {
	return &check{Mirror: m, found: map[differenceKey]*Difference{}, replicas: map[string]int{}, tiered: map[string]bool{},
		mirrors: map[string]bool{}, failback: map[string]bool{}}
}

func (c *check) differences() (all []Difference) {
	for _, d := range c.found {
		slices.Sort(d.Names)
		d.Names = slices.Compact(d.Names)
		all = append(all, *d)
	}
	slices.SortFunc(all, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Text, b.Text),
			cmp.Compare(a.Advice, b.Advice))
	})
	return all
}

// add records a difference, and merges it with an equal one of another name. The name may be empty.
func (c *check) add(severity Severity, kind, name, text, advice string) {
	c.results.Lock()
	defer c.results.Unlock()
	key := differenceKey{severity, kind, text, advice}
	if c.found[key] == nil {
		c.found[key] = &Difference{severity, kind, []string{}, text, advice}
	}
	if name != "" {
		c.found[key].Names = append(c.found[key].Names, name)
	}
}

// failed reports whether err is set, and then records the action as unchecked. The action needs a permission.
func (c *check) failed(err error, kind, name, action, permission string) bool {
	return c.failedAs(Unchecked, err, kind, name, action, permission)
}

// standbyFailed is like failed for the comparisons of a standby with its source.
func (c *check) standbyFailed(err error, kind, name, action, permission string) bool {
	return c.failedAs(c.unavailable(), err, kind, name, action, permission)
}

// unavailable is the severity of a standby's comparison that needs another permission.
// It changes the exit code only with Options.Users.
func (c *check) unavailable() Severity {
	if c.options.Users {
		return Unchecked
	}
	return Warning
}

func (c *check) failedAs(ifDenied Severity, err error, kind, name, action, permission string) bool {
	switch {
	case err == nil:
	case errors.Is(err, pulsemq.ErrNotAllowed), errors.Is(err, kerr.ClusterAuthorizationFailed),
		errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.GroupAuthorizationFailed):
		c.add(ifDenied, kind, name, "This user may not "+action+".", "Grant it "+permission+".")
	default:
		c.add(Unchecked, kind, name, fmt.Sprintf("Cannot %s: %s", action, errorText(err)), "Try again, or compare this by hand.")
	}
	return err != nil
}

// checkPatterns keeps a misspelled topic from looking like a clean result.
func (c *check) checkPatterns(topics []sourceTopic) {
	for _, pattern := range c.options.Topics.patterns {
		one := Select([]string{pattern}, nil)
		if !slices.ContainsFunc(topics, func(t sourceTopic) bool { return one.Has(t.name) }) {
			c.add(Unchecked, "topic", pattern, "This --topic selects none of the source's topics.", "Check its spelling, and any --exclude-topic.")
		}
	}
}

func (c *check) checkHidden(ctx context.Context) {
	ctx, cancel := c.request(ctx)
	defer cancel()
	denied, _ := c.source.denyACLs(ctx) // checkAccess reports a failure
	h, err := c.source.hidden(ctx, c.options.Topics, c.options.Groups, denied)
	c.failed(err, "cluster", "", "look for hidden topics and groups", "Describe on them")
	for kind, patterns := range map[string][]string{"topic": h.topics, "group": h.groups} {
		for _, pattern := range patterns {
			c.add(Unchecked, kind, pattern, "The source may hide matching "+kind+"s from this user.",
				fmt.Sprintf("Grant it Describe on them, or use --%s or --exclude-%[1]s.", kind))
		}
	}
}

// askSource sends a request to the brokers that it concerns, and passes each response to visit, which returns the
// response's error code. askSource returns the first error.
func askSource[R kmsg.Response](ctx context.Context, m *Mirror, request kmsg.Request, visit func(R) int16) (err error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	for _, shard := range m.source.client.RequestSharded(ctx, request) {
		if shard.Err == nil {
			shard.Err = kerr.ErrorForCode(visit(shard.Resp.(R)))
		}
		err = cmp.Or(err, shard.Err)
	}
	return err
}

// sourceSettings are the settings of a topic, group or broker by name.
type sourceSettings map[string]kmsg.DescribeConfigsResponseResourceConfig

func (c *check) readSettings(ctx context.Context, kind kmsg.ConfigResourceType, name string) (sourceSettings, error) {
	ctx, cancel := c.request(ctx)
	defer cancel()
	return c.source.describeResource(ctx, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
}

// values leaves out the settings whose values are secret or unset.
func (s sourceSettings) values() map[string]string {
	values := map[string]string{}
	for name, c := range s {
		if c.Value != nil {
			values[name] = *c.Value
		}
	}
	return values
}

// chosen reports whether an operator has given a setting its value, for the resource or for the whole broker.
func (s sourceSettings) chosen(name string) bool {
	c, has := s[name]
	return has && !c.IsDefault && c.Source != kmsg.ConfigSourceDefaultConfig
}
