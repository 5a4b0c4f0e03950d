package main

import (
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

// longDuration is a flag that knows days, as the settings of topics do.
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
		"id of the message; of those with one id the topic stores one in dedup.window.ms")
	flags.BoolVar(&f.idFromKey, "id-from-key", false, "the key of each message is its id too")
	flags.StringVar(&f.at, "at", "", "deliver at this `TIME`")
	flags.Var(&f.delay, "delay", "deliver after this long, such as 90s or 7d")
	flags.Var(&f.ttl, "ttl", "expire this long after they are due, such as 10m")
	flags.Uint8Var(&f.priority, "priority", 0,
		"priority in queue groups, 0 to 3; higher goes first")
}

// apply sets what holds for every message.
func (f *attributeFlags) apply(m *pulsemq.Message) (err error) {
	m.ID, m.Delay, m.TTL, m.Priority = f.id, f.delay.Duration, f.ttl.Duration, f.priority
	switch {
	case f.id != "" && f.idFromKey:
		return usagef("--id and --id-from-key exclude each other")
	case f.at != "" && m.Delay != 0:
		return usagef("--at and --delay exclude each other")
	case m.Delay < 0 || m.TTL < 0:
		return usagef("--delay %v, --ttl %v: neither may be negative", f.delay, f.ttl)
	case f.priority > proto.PriorityMax:
		return usagef("--priority %d: allowed are 0 to %d", f.priority, proto.PriorityMax)
	}
	if f.at == "" {
		return nil
	}
	// Elsewhere 0900 and -1h are times in the past, which here would deliver at once.
	m.DeliverAt, err = operate.ParseMoment("--at", f.at, time.Now())
	if err != nil || f.at[0] == '-' || m.DeliverAt.Unix() < operate.UnixSecondsMin {
		return usagef("--at %q: give RFC 3339 with a zone (2030-01-31T12:00:00Z), a date or a Unix time; for a time from now use --delay",
			f.at)
	}
	return nil
}
