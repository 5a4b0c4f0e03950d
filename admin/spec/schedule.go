package spec

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/schedule/cron"
)

// Schedule is a cron schedule.
type Schedule struct {
	Cron      string   `json:"cron"`
	Zone      string   `json:"zone,omitempty"`
	CatchUp   string   `json:"catch_up,omitempty"`
	Key       string   `json:"key,omitempty"`
	Value     string   `json:"value,omitempty"`
	Headers   []string `json:"headers,omitempty"` // each is NAME=VALUE
	Priority  uint8    `json:"priority,omitempty"`
	Partition *uint32  `json:"partition,omitempty"`
	Base64    bool     `json:"base64,omitempty"` // Key, Value and each of Headers are in Base64
}

// The broker's limits for a schedule, and for all of a topic's. It has no request that only validates a schedule.
const (
	scheduleNameBytesMax = 128
	scheduleBytesMax     = 64 << 10
	schedulesMax         = 1_000
	schedulesBytesMax    = 512 << 10
)

var catchUps = map[string]pulsemq.CatchUp{"": pulsemq.CatchUpLatest, "latest": pulsemq.CatchUpLatest,
	"all": pulsemq.CatchUpAll, "none": pulsemq.CatchUpNone}

// scheduleOf spells a schedule without its defaults. Equal schedules get equal spellings.
func scheduleOf(s pulsemq.Schedule) Schedule {
	m := &s.Message
	spelled := Schedule{Cron: s.Cron, Priority: m.Priority}
	if s.TimeZone != "UTC" {
		spelled.Zone = s.TimeZone
	}
	if s.CatchUp != pulsemq.CatchUpLatest {
		spelled.CatchUp = s.CatchUp.String()
	}
	if number, set := m.Partition.Number(); set {
		spelled.Partition = &number
	}
	texts := []string{string(m.Key), string(m.Value)}
	for _, h := range m.Headers {
		texts = append(texts, h.Key+"="+string(h.Value))
	}
	if spelled.Base64 = slices.ContainsFunc(texts, isBinary); spelled.Base64 {
		for i, text := range texts {
			texts[i] = base64.StdEncoding.EncodeToString([]byte(text))
		}
	}
	spelled.Key, spelled.Value, spelled.Headers = texts[0], texts[1], texts[2:]
	return spelled
}

func isBinary(text string) bool {
	return !utf8.ValidString(text) ||
		strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) && r != '\n' && r != '\t' })
}

// parse is the inverse of scheduleOf.
func (s Schedule) parse(topic, name string, at path, found *problems) pulsemq.Schedule {
	bytesOf := func(field, text string) []byte {
		if !s.Base64 {
			return []byte(text)
		}
		decoded, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			found.add(at.to(field), "%s: %v; correct it, or remove base64: true", field, err)
		}
		return decoded
	}
	catchUp, known := catchUps[s.CatchUp]
	if !known {
		found.add(at.to("catch_up"), "catch_up %s: must be latest, all or none", core.Quote(s.CatchUp))
	}
	if s.Priority > proto.PriorityMax {
		found.add(at.to("priority"), "priority %d: must be 0 to %d", s.Priority, proto.PriorityMax)
	}
	m := pulsemq.Message{Topic: topic, Value: bytesOf("value", s.Value), Priority: s.Priority}
	if s.Key != "" {
		m.Key = bytesOf("key", s.Key)
	}
	if s.Partition != nil {
		m.Partition = pulsemq.PartitionNumber(*s.Partition)
	}
	for i, header := range s.Headers {
		key, value, paired := strings.Cut(string(bytesOf("headers", header)), "=")
		if !paired || key == "" || strings.HasPrefix(key, "mq-") {
			found.add(at.to("headers", fmt.Sprint(i+1)), "a header must have the form NAME=VALUE, and its name must not start with mq-")
		}
		m.Headers = append(m.Headers, pulsemq.Header{Key: key, Value: []byte(value)})
	}
	return pulsemq.Schedule{Name: name, Cron: s.Cron, TimeZone: s.Zone, CatchUp: catchUp, Message: m}
}

// planSchedules compares a topic's schedules. Applications set schedules too, so only pruning deletes any.
// Deletions come first, to make room for the new schedules.
func (p *planner) planSchedules(topic string) {
	t, stored := p.wanted.Topics[topic], p.actual.topics[topic].schedules
	after := map[string]pulsemq.Schedule{}
	maps.Copy(after, stored)
	for _, name := range sortedKeys(stored) {
		if _, wanted := t.Schedules[name]; !wanted && p.Prune {
			delete(after, name)
			p.add(Change{Kind: KindTopic, Name: topic, Text: "delete schedule " + name, at: t.path,
				item: pulsemq.ChangeItem{Op: proto.ChangeOpCheckDeleteSchedule, Name: topic},
				run: func(ctx context.Context, a *pulsemq.Admin) error {
					_, err := a.DeleteSchedule(ctx, topic, name)
					return err
				}})
		}
	}
	for _, name := range sortedKeys(t.Schedules) {
		at := t.path.to("schedules", name)
		s := t.Schedules[name].parse(topic, name, at, &p.problems)
		after[name] = s
		old, exists := stored[name]
		if exists && !p.leftToMirror(topic) &&
			!p.mayCompare(KindTopic, topic, "the message of schedule "+name, at, onTopic(topic, proto.RightConsume)) {
			old.Message = s.Message // the times can still be compared
		}
		if exists && reflect.DeepEqual(scheduleOf(s), scheduleOf(old)) {
			continue
		}
		if exists && s.Cron == old.Cron && scheduleOf(s).Zone == scheduleOf(old).Zone {
			s.TimeZone = old.TimeZone // another spelling of UTC would reset the next run
		} else if _, err := cron.ParseNew(s.Cron, s.TimeZone); err != nil {
			p.problems.add(at.to(cronField(s.TimeZone)), "%v", err)
		}
		p.checkSchedule(&s, at)
		verb := "create"
		if exists {
			verb = "replace"
		}
		p.add(Change{Kind: KindTopic, Name: topic, at: at, Cron: s.Cron,
			item: pulsemq.ChangeItem{Op: proto.ChangeOpCheckSetSchedule, Name: topic},
			Text: fmt.Sprintf("%s schedule %s: %s in %s", verb, name, s.Cron, cmp.Or(s.TimeZone, "UTC")),
			run: func(ctx context.Context, a *pulsemq.Admin) error {
				_, err := a.SetSchedule(ctx, s)
				return err
			}})
	}
	p.checkScheduleTotals(t.path.to("schedules"), after)
}

// cronField returns the field that is to blame if a schedule's times can't be parsed.
func cronField(zone string) string {
	if _, err := cron.Parse("@daily", zone); err != nil {
		return "zone"
	}
	return "cron"
}

// checkSchedule checks a schedule against its topic, as that will be after the plan.
func (p *planner) checkSchedule(s *pulsemq.Schedule, at path) {
	m := &s.Message
	if len(s.Name) > scheduleNameBytesMax || core.TopicNameProblem(s.Name) != "" {
		p.problems.add(at, "invalid schedule name %s: use 1 to %d characters from A-Z a-z 0-9 . _ -",
			core.Quote(s.Name), scheduleNameBytesMax)
	}
	config := p.configAfter(m.Topic)
	if m.Key == nil && config.Cleanup.Compacts() {
		p.problems.add(at, "schedule %s needs a key, because topic %s is compacted", s.Name, m.Topic)
	}
	size := deliveredBytes(s)
	if limit := min(scheduleBytesMax, cmp.Or(int(config.MessageBytesMax), scheduleBytesMax)); size > limit {
		p.problems.add(at, "the message of schedule %s is %d bytes including its overhead, but the limit is %d", s.Name, size, limit)
	}
	partitions := cmp.Or(valueOf(p.wanted.Topics[m.Topic].Partitions), p.actual.topics[m.Topic].partitions, 1)
	if number, set := m.Partition.Number(); set && number >= partitions {
		p.problems.add(at.to("partition"), "partition %d: must be 0 to %d; for more, set the topic's partitions", number, partitions-1)
	}
}

// deliveredBytes returns the size of a batch with one message of a schedule, which is what the broker limits.
func deliveredBytes(s *pulsemq.Schedule) int {
	m := &s.Message
	r := proto.Record{Key: m.Key, Value: m.Value}
	addHeader := func(key string, value []byte) {
		r.Headers = append(r.Headers, proto.Header{Key: []byte(key), Value: value})
	}
	for _, h := range m.Headers {
		addHeader(h.Key, h.Value)
	}
	if m.Priority > 0 {
		addHeader(proto.HeaderPriority, fmt.Append(nil, m.Priority))
	}
	addHeader(proto.HeaderSchedule, []byte(s.Name))
	// BytesWith allows for the longest encoding of the record's length.
	size := new(proto.BatchBuilder).BytesWith(&r) - binary.MaxVarintLen32
	return size + len(binary.AppendVarint(nil, int64(size-proto.BatchHeaderBytes)))
}

// checkScheduleTotals checks the schedules that a topic will have. The broker counts a few more bytes for each.
func (p *planner) checkScheduleTotals(at path, all map[string]pulsemq.Schedule) {
	size := 0
	for name, s := range all {
		size += len(name) + len(s.Cron) + len(s.Message.Key) + len(s.Message.Value)
		for _, h := range s.Message.Headers {
			size += len(h.Key) + len(h.Value)
		}
	}
	if len(all) > schedulesMax || size > schedulesBytesMax {
		p.problems.add(at, "the topic would have %d schedules totaling %d bytes, but the limits are %d schedules and %d bytes: remove some",
			len(all), size, schedulesMax, schedulesBytesMax)
	}
}
