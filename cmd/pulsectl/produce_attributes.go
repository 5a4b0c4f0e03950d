package main

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// attributeFlags are the flags of produce that the broker acts on.
type attributeFlags struct {
	id, at     string
	idFromKey  bool
	delay, ttl time.Duration
	priority   uint8
}

func (f *attributeFlags) declare(flags *pflag.FlagSet) {
	flags.StringVar(&f.id, "id", "",
		"id of the message; of those with one id the topic stores one in dedup.window.ms")
	flags.BoolVar(&f.idFromKey, "id-from-key", false, "the key of each message is its id too")
	flags.StringVar(&f.at, "at", "", "deliver at this `TIME`")
	flags.DurationVar(&f.delay, "delay", 0, "deliver after this long, such as 90s")
	flags.DurationVar(&f.ttl, "ttl", 0, "expire this long after they are due, such as 10m")
	flags.Uint8Var(&f.priority, "priority", 0,
		"priority in queue groups, 0 to 3; higher goes first")
}

// apply sets what holds for every message.
func (f *attributeFlags) apply(m *pulsemq.Message) (err error) {
	switch {
	case f.id != "" && f.idFromKey:
		return usagef("--id and --id-from-key exclude each other")
	case f.at != "" && f.delay != 0:
		return usagef("--at and --delay exclude each other")
	case f.delay < 0 || f.ttl < 0:
		return usagef("--delay %v, --ttl %v: neither may be negative", f.delay, f.ttl)
	case f.priority > proto.PriorityMax:
		return usagef("--priority %d: allowed are 0 to %d", f.priority, proto.PriorityMax)
	}
	m.ID, m.Delay, m.TTL, m.Priority = f.id, f.delay, f.ttl, f.priority
	if f.at != "" {
		m.DeliverAt, err = operate.ParseMoment("--at", f.at, time.Now())
	}
	return err
}
