package backup

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// These tests and those in file_failure_test.go check one property: a backup that succeeds is complete, and one
// that verifies restores.

// churn creates and deletes temporary topics, which may be queues or the dead-letter topic of a permanent topic or group.
type churn struct {
	*broker
	random           *rand.Rand
	topics           []string
	created          int
	ofTopic, ofGroup string // the dead-letter topics that are in use
}

func (c *churn) step() {
	c.t.Helper()
	switch action := c.random.IntN(12); {
	case action == 0:
		c.created++
		name := fmt.Sprint([]string{"a", "z"}[c.random.IntN(2)], c.created) // before or after the permanent topics
		c.topics = append(c.topics, name)
		c.create(name)
		c.produce(name, "a=1")
		c.use(name)
	case action == 1 && len(c.topics) > 0:
		i := c.random.IntN(len(c.topics))
		if c.topics[i] == c.ofTopic {
			c.setOfTopic("")
		}
		if c.topics[i] == c.ofGroup {
			c.setOfGroup("")
		}
		must(c.t, c.delete(c.topics[i]))
		c.topics = slices.Delete(c.topics, i, i+1)
	}
}

func (c *churn) use(name string) {
	switch c.random.IntN(4) {
	case 0:
		c.setOfTopic(name)
	case 1:
		c.setOfGroup(name)
	case 2:
		c.addQueueGroup(name, "temporary")
	}
}

func (c *churn) setOfTopic(name string) {
	c.ofTopic = name
	c.alter("events", deadLetterKey+"="+name)
}

func (c *churn) setOfGroup(name string) {
	change := pulsemq.QueueChange{Set: map[string]string{deadLetterKey: name}, AllowDataLoss: true}
	if c.ofGroup = name; name == "" {
		change.Set, change.Unset = nil, []string{deadLetterKey}
	}
	must(c.t, c.AlterQueue(c.ctx, "late", change))
}

func TestABackupIsCompleteWhileTopicsComeAndGo(t *testing.T) {
	t.Parallel()
	s, d := startBroker(t), startBroker(t)
	for seed := range uint64(6) {
		random, dir := rand.New(rand.NewPCG(seed, 0)), t.TempDir()
		t.Log("seed", seed)
		s.createGenerated()
		s.addQueueGroup("table", "late") // it fails no job, so its dead-letter topic changes no contents
		for run := range 2 {
			s.generate(random, run == 0)
			c := churn{broker: s, random: rand.New(rand.NewPCG(seed, uint64(run))), created: 1000 * run}
			for range 30 {
				c.step()
			}
			_, err := s.backUpWhile(s.job(dir), c.step)
			must(t, err)
			d.wantRestored(dir, s.contents(generatedTopics...), generatedTopics...)
		}
		s.clear()
	}
}

func TestABackupByALimitedUserFailsOrIsComplete(t *testing.T) {
	t.Parallel()
	node := processtest.Start(t)
	root := processtest.Connect(t, "unix:"+filepath.Join(node.Data, "admin.sock"))
	s, d := &broker{root.Admin(), t, t.Context(), node, root}, startBroker(t)
	secret := pulsemq.NewSecret()
	_, err := s.CreateUser(s.ctx, "admin", secret, access.RoleAdmin)
	must(t, err)
	s.client = node.Connect(pulsemq.ClientUser("admin", secret))
	random := rand.New(rand.NewPCG(1, 0))
	s.createGenerated()
	s.generate(random, true)

	grants := [][]proto.AccessGrant{
		{{Right: proto.RightConsume, Prefix: true}},
		{{Right: proto.RightConsume, Name: "events"}, {Right: proto.RightConsume, Name: "jobs"}},
	}
	groups := []proto.AccessChange{
		{Op: proto.AccessOpAssign, Role: access.RoleViewer},
		{Op: proto.AccessOpGrant, Grant: &proto.AccessGrant{Right: proto.RightSee, Resource: proto.ResourceGroup, Prefix: true}},
		{Op: proto.AccessOpGrant, Grant: &proto.AccessGrant{Right: proto.RightSee, Resource: proto.ResourceGroup, Name: "readers"}},
	}
	denies := []*proto.AccessACL{nil, {Resource: proto.ACLResourceGroup, Name: "workers"}, {Resource: proto.ACLResourceTopic, Name: "table"}}
	outcomes := map[bool]int{}
	for i := range len(grants) * len(groups) * len(denies) {
		name := fmt.Sprint("user", i)
		_, err := s.CreateUser(s.ctx, name, secret)
		must(t, err)
		changes := []proto.AccessChange{groups[i%len(groups)]}
		for _, grant := range grants[i/len(groups)%len(grants)] {
			changes = append(changes, proto.AccessChange{Op: proto.AccessOpGrant, Grant: &grant})
		}
		for n := range changes {
			changes[n].Principal = "user:" + name
		}
		if deny := denies[i/len(groups)/len(grants)]; deny != nil {
			changes = append(changes, proto.AccessChange{Op: proto.AccessOpAddACL, ACL: &proto.AccessACL{Principal: "User:" + name,
				Host: access.Wildcard, Resource: deny.Resource, Name: deny.Name, Operation: proto.ACLOperationAll, Deny: true}})
		}
		must(t, s.AlterAccess(s.ctx, changes...))
		client := node.Connect(pulsemq.ClientUser(name, secret))
		for _, named := range [][]string{nil, {"events", "jobs"}} {
			j := s.job(t.TempDir(), named...)
			j.Client = client
			_, err := j.Backup(s.ctx)
			if outcomes[err == nil]++; err != nil {
				if _, verifyErr := s.job(j.Dir).Verify(s.ctx); !errors.Is(err, pulsemq.ErrNotAllowed) || verifyErr == nil {
					t.Fatalf("%s: the backup failed with %v and its check with %v, want a denial and an error", name, err, verifyErr)
				}
				continue
			}
			if named == nil {
				named = generatedTopics
			}
			d.wantRestored(j.Dir, s.contents(named...), named...)
		}
	}
	if outcomes[true] < 3 || outcomes[false] < 3 {
		t.Errorf("%d backups succeeded and %d failed, want several of each", outcomes[true], outcomes[false])
	}
}
