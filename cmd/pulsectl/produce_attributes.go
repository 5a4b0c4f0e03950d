package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// attributeFlags are the flags of produce that the broker acts on.
type attributeFlags struct {
	id, at     string
	idFromKey  bool
	delay, ttl longDuration
	priority   uint8
}

// longDuration is a duration flag that also accepts days, as topic settings do.
type longDuration struct{ time.Duration }

func (*longDuration) Type() string { return "duration" }

func (d *longDuration) Set(text string) (err error) {
	if d.Duration, err = time.ParseDuration(text); err != nil {
		d.Duration, err = core.ParseDuration(text)
	}
	return err
}

func (f *attributeFlags) declare(flags *pflag.FlagSet) {
	flags.StringVar(&f.id, "id", "",
		"deduplication ID of a single message: repeats within dedup.window.ms are dropped")
	flags.BoolVar(&f.idFromKey, "id-from-key", false, "use each message's key as its deduplication ID")
	flags.StringVar(&f.at, "at", "", "deliver at this `TIME`")
	flags.Var(&f.delay, "delay", "deliver after this delay, such as 90s or 7d")
	flags.Var(&f.ttl, "ttl", "time to live, counted from the delivery time, such as 10m")
	flags.Uint8Var(&f.priority, "priority", 0,
		"priority in queue groups, 0 to 3 (higher is delivered first)")
}

// apply sets the attributes common to all messages.
func (f *attributeFlags) apply(m *pulsemq.Message) (err error) {
	m.ID, m.Delay, m.TTL, m.Priority = f.id, f.delay.Duration, f.ttl.Duration, f.priority
	switch {
	case f.id != "" && f.idFromKey:
		return usagef("--id and --id-from-key cannot be used together")
	case f.at != "" && m.Delay != 0:
		return usagef("--at and --delay cannot be used together")
	case m.Delay < 0 || m.TTL < 0:
		return usagef("--delay %v, --ttl %v: neither may be negative", f.delay, f.ttl)
	case f.priority > proto.PriorityMax:
		return usagef("--priority %d: must be between 0 and %d", f.priority, proto.PriorityMax)
	}
	if f.at == "" {
		return nil
	}
	// Elsewhere 0 and -1h are times in the past, which here would deliver at once.
	m.DeliverAt, err = operate.ParseMoment("--at", f.at, time.Now())
	if err != nil || f.at[0] == '-' || m.DeliverAt.Unix() < operate.UnixSecondsMin {
		return usagef("--at %q: must be an RFC 3339 time with a zone (2030-01-31T12:00:00Z), a date or a Unix time; for a relative time, use --delay",
			f.at)
	}
	return nil
}

// identify gives a message its deduplication ID. sent counts the messages before it.
func (f *attributeFlags) identify(m *pulsemq.Message, sent int) error {
	switch {
	case f.id != "" && sent > 0:
		return errors.New("--id is for a single message, and this one would be dropped as a duplicate; for several, use --id-from-key")
	case f.idFromKey && len(m.Key) == 0:
		return errors.New("the message has no key, so --id-from-key can't deduplicate it")
	case f.idFromKey:
		m.ID = string(m.Key)
	}
	return nil
}

// keepExported gives an imported message the priority and the expiration time in its headers, unless flags
// override them. Its ID is not kept, because an export may repeat an ID after the deduplication window.
func (f *attributeFlags) keepExported(m *pulsemq.Message) {
	exported := pulsemq.Record{Headers: m.Headers}
	if f.priority == 0 {
		m.Priority = exported.Priority()
	}
	if f.ttl.Duration == 0 {
		m.ExpiresAt = exported.ExpiresAt()
	}
	m.Headers = slices.DeleteFunc(m.Headers, func(h pulsemq.Header) bool { return h.Key == proto.HeaderID })
}

// checkPriority returns an error if the topic has no level for the message's priority.
func (s *session) checkPriority(ctx context.Context, a *pulsemq.Admin, m *pulsemq.Message) error {
	if m.Priority == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	d, _ := a.DescribeTopic(ctx, m.Topic) // topic errors are reported when sending
	for _, c := range d.Config {
		levels, _ := strconv.Atoi(c.Value)
		if c.Key == proto.TopicConfigQueuePriorities && int(m.Priority) >= levels {
			return fmt.Errorf("--priority %d: topic %s has only %s; set queue.priorities=%d on the topic",
				m.Priority, m.Topic, counted(levels, "priority level"), m.Priority+1)
		}
	}
	return nil
}
