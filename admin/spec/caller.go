package spec

import (
	"cmp"
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Caller is the principal that reads and changes a cluster. The broker has no dry run for some changes, so a
// plan evaluates the caller's permissions itself. The zero value may do everything.
type Caller struct {
	access.Identity
	// SignIn has the methods with which an administrator must be able to sign in after the caller's changes. It
	// is 0 on the admin socket, and for brokers before release 0.9.
	SignIn      access.SignIn
	permissions *access.Permissions
	anyDenies   bool // the cluster has a deny, as far as the caller can see
}

// CallerOf returns the caller that a broker has described. Brokers before release 0.9 don't report its address,
// so there the caller gets the allows of every host, and only the denies that apply to all hosts.
func CallerOf(reported *pulsemq.Access) (Caller, error) {
	c := Caller{Identity: access.Identity{Name: reported.Caller, Groups: reported.CallerGroups, Subject: reported.CallerSubject}}
	if r := reported.Review; r != nil {
		c.Host, c.SignIn = access.HostOf(r.CallerHost), access.SignIn(r.SignInMethods)
	}
	var acls []access.ACL
	for _, acl := range reported.ACLs {
		c.anyDenies = c.anyDenies || acl.Deny
		if c.Host.IsValid() {
			acls = append(acls, acl)
		} else if acl.Host == access.Wildcard || !acl.Deny {
			acl.Host = access.Wildcard
			acls = append(acls, acl)
		}
	}
	policy, err := PolicyOf(reported.Principals, acls)
	switch {
	case err != nil, c.UsesAdminSocket():
	case c.Name == access.Anonymous:
		c.permissions = policy.AnonymousPermissions(&c.Identity)
	default:
		c.permissions = policy.Permissions(&c.Identity)
	}
	return c, err
}

// UsesAdminSocket reports whether the caller is a local user, to whom no policy applies.
func (c *Caller) UsesAdminSocket() bool { return access.Kind(c.Name) == "local:" }

// need is a permission that a change or a comparison needs. An empty name stands for all resources of the type.
type need struct {
	resource   proto.Resource
	name       string
	permission proto.Right
	notDenied  bool // it is enough that no ACL denies it
}

func onTopic(name string, permission proto.Right) need {
	return need{resource: proto.ResourceTopic, name: name, permission: permission}
}

func onGroup(name string, permission proto.Right) need {
	return need{resource: proto.ResourceGroup, name: name, permission: permission}
}

func (n need) unlessDenied() need {
	n.notDenied = true
	return n
}

func (c *Caller) has(n need) bool {
	switch {
	case c.permissions == nil:
		return true
	case n.notDenied:
		return !c.permissions.Denies(n.resource, n.name, n.permission)
	}
	return c.permissions.On(n.resource, n.name).Has(n.permission)
}

// SeesEverything reports whether the caller may see all topics and groups, with their settings.
func (c *Caller) SeesEverything() bool {
	return len(c.lacks(onTopic("", proto.RightSee), onTopic("", access.DescribeConfigs).unlessDenied(),
		onGroup("", proto.RightSee), onGroup("", access.DescribeConfigs).unlessDenied())) == 0
}

// lacks describes each of the needs that the caller doesn't have.
func (c *Caller) lacks(needs ...need) (texts []string) {
	for _, n := range needs {
		if c.has(n) {
			continue
		}
		object := fmt.Sprintf("%v %s", n.resource, core.Quote(cmp.Or(n.name, "*")))
		if n.resource == proto.ResourceCluster {
			object = "the cluster"
		}
		texts = append(texts, fmt.Sprintf("%s lacks the %v permission on %s", c.Name, access.GrantFor(n.resource, n.permission), object))
	}
	return texts
}

// inheritDenies extends the caller's denies to the dead-letter topics, as they will be after the plan.
func (p *planner) inheritDenies() {
	if p.Caller.permissions == nil || !p.Caller.anyDenies {
		return
	}
	all := access.NewDeadLetterTopics()
	for _, name := range slices.Concat(sortedKeys(p.actual.topics), sortedKeys(p.wanted.Topics)) {
		all.Topics[name] = p.configAfter(name).Queue.DeadLetterTopic
		all.Former[name] = p.actual.topics[name].own[proto.TopicConfigDeadLetterFormerSources]
	}
	for name, g := range p.actual.groups {
		all.Groups[name] = g.own[keyDeadLetter]
	}
	for name, g := range p.wanted.Groups {
		all.Groups[name] = cmp.Or(g.Config[keyDeadLetter], all.Groups[name])
	}
	p.Caller.permissions = p.Caller.permissions.WithDeadLetters(all.Routes())
}

// topicDeadLetterNeeds returns what the broker requires to change a topic's dead-letter topic. The topic is empty
// for a queue group, whose failed jobs can come from any topic.
func (p *planner) topicDeadLetterNeeds(topic string, change settingsChange) []need {
	if !change.touches(keyDeadLetter) {
		return nil
	}
	return append(p.deadLetterTargetNeeds(change.set[keyDeadLetter]), onTopic(topic, proto.RightConsume))
}

// deadLetterTargetNeeds leaves the AlterConfigs permission to the broker if that can validate the target. The
// broker doesn't require it once any topic uses the target, and the caller may not see that topic.
func (p *planner) deadLetterTargetNeeds(target string) []need {
	switch {
	case target == "":
		return nil
	case p.Caller.anyDenies && p.changing[target] && !p.isDeadLetterTopic(target):
		return []need{onTopic(target, proto.RightProduce), onTopic(target, access.AlterConfigs)}
	}
	return []need{onTopic(target, proto.RightProduce)}
}
