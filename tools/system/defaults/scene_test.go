package defaults

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// marker starts the value of every message. Its length is a multiple of 3, so its Base64 form is constant too.
const marker = "s3cr3t"

// scene is one case's share of a site: its own topics, groups and users, and a ledger of their messages.
type scene struct {
	t      *testing.T
	site   *site
	admin  *pulsemq.Admin
	prefix string

	fixtures map[string]string // the text that stands for each fixture that has been built
	topics   []*topic
	sent     int
}

// topic is the ledger of a topic. If it has a group, the group has the same name.
type topic struct {
	name     string
	kind     topicKind
	messages []message // acknowledged, oldest first
}

type topicKind int

const (
	kindPlain   topicKind = iota
	kindStream            // has a consumer group
	kindQueue             // has a queue group
	kindOrdered           // has a queue group with order=key
	kindDelayed           // has only messages that are not due
)

// The states in which fixtures leave their messages.
const (
	finished = "finished" // read or acked
	unread   = "unread"
	failed   = "failed" // a dead job, or a dead letter
	retrying = "retrying"
	delayed  = "delayed"
	poison   = "poison" // unread, and its worker will reject it
)

// message is an entry of the ledger. A scene's messages have distinct IDs.
type message struct {
	id, key, state string
}

// idOf returns the ID in a message's value.
func idOf(value []byte) string {
	id, _, _ := strings.Cut(string(value), " ")
	return id
}

func newScene(t *testing.T, site *site, prefix string) *scene {
	return &scene{t: t, site: site, admin: site.clients[admin].Admin(), prefix: prefix, fixtures: map[string]string{}}
}

// expand replaces the fixtures in a call, and builds those that don't exist yet.
func (s *scene) expand(c call) call {
	return call(os.Expand(string(c), func(name string) string {
		if _, built := s.fixtures[name]; !built {
			s.fixtures[name] = s.build(name)
		}
		return s.fixtures[name]
	}))
}

// must makes a call as an administrator, and returns its output.
func (s *scene) must(format string, args ...any) string {
	s.t.Helper()
	c := call(fmt.Sprintf(format, args...))
	r := s.send(s.as(admin), c)
	if !r.ok {
		s.t.Fatalf("%s: %s", c, r.output)
	}
	return r.output
}

// track starts the ledger of a topic, and denies it to the user who may read everything else.
func (s *scene) track(name string, kind topicKind) *topic {
	s.must(`Admin.CreateACLs "deny User:%s read on topic:%s"`, denied, name)
	s.topics = append(s.topics, &topic{name: name, kind: kind})
	return s.topics[len(s.topics)-1]
}

// tryProduce sends a message, and enters it in the ledger if the broker acknowledges it.
func (s *scene) tryProduce(producer *pulsemq.Producer, t *topic, state string, m pulsemq.Message) error {
	id := fmt.Sprintf("%s-%s-%d-%s", marker, t.name, s.sent, state)
	s.sent++
	m.Topic, m.Value = t.name, slices.Concat([]byte(id+" "), m.Value)
	if _, err := producer.Send(processtest.Context(s.t), &m); err != nil {
		return err
	}
	t.messages = append(t.messages, message{id, string(m.Key), state})
	return nil
}

// produce sends messages with one key, in the given states.
func (s *scene) produce(t *topic, key string, states ...string) {
	for _, state := range states {
		processtest.Must(s.t, s.tryProduce(s.site.producer, t, state, pulsemq.Message{Key: []byte(key)}))
	}
}
