package proxy

import (
	"fmt"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/proto"
)

// fault is something that is done to frames of one command.
type fault struct {
	order        line.Fields
	command      proto.Command
	every, times int // it hits every n-th frame, so many times; 0 times is until Heal
	frames, hits int
}

func (f *fault) pending() bool { return f.hits < max(f.times, 1) }

// An effect hurts a frame and says whether it is still forwarded.
type effect func(*link, *frame, *fault) bool

var requestFaults = map[string]effect{"drop-before": drop, "refuse": reject, "trickle": trickle}

var responseFaults = map[string]effect{
	"drop-after":     drop,
	"refuse-after":   reject,
	"trickle-answer": trickle,
	"hold": func(l *link, f *frame, _ *fault) bool {
		l.held = append(l.held, f.bytes()...)
		return false
	},
	"cut-answer": func(l *link, f *frame, ordered *fault) bool {
		whole := f.bytes()
		l.client.Write(whole[:ordered.hits%len(whole)])
		return drop(l, f, ordered)
	},
	"corrupt": func(_ *link, f *frame, _ *fault) bool {
		f.payload[len(f.payload)-2] ^= 1 // the end of the last value
		return true
	},
	"add-tag": func(_ *link, f *frame, _ *fault) bool {
		// In the place of "no tagged fields": one, with tag 100 and two bytes.
		f.payload = append(f.payload[:len(f.payload)-1], 1, 100, 2, 0xab, 0xcd)
		return true
	},
	"compact": compact,
	"short-token": func(_ *link, f *frame, _ *fault) bool {
		var auth proto.AuthResponse
		if auth.Decode(f.payload) == nil {
			auth.LifetimeMs = 1000
			f.payload = auth.AppendTo(nil)
		}
		return true
	},
	"no-features": func(_ *link, f *frame, _ *fault) bool {
		var hello proto.HelloResponse
		if hello.Decode(f.payload) == nil {
			hello.Features = nil
			f.payload = hello.AppendTo(nil)
		}
		return true
	},
}

// Fault orders one, with the fields that the README lists.
func (p *Proxy) Fault(order line.Fields) error {
	command, err := commandNamed(order["command"])
	if err != nil {
		return err
	}
	if requestFaults[order["do"]] == nil && responseFaults[order["do"]] == nil {
		return fmt.Errorf("unknown fault %q; see the README", order["do"])
	}
	f := &fault{order: order, command: command, every: max(order.Int("every"), 1), times: 1}
	if order.Has("times") {
		f.times = order.Int("times")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = append(p.faults, f)
	return nil
}

func commandNamed(name string) (proto.Command, error) {
	for _, c := range proto.Commands() {
		if c.Name == name {
			return c.Command, nil
		}
	}
	return 0, fmt.Errorf("unknown protocol command %q", name)
}

// hurt applies the first fault of the frame's command that is not used up.
func (l *link) hurt(f *frame, effects map[string]effect) bool {
	var fetched proto.FetchResponse
	if f.Answer && f.Command == proto.CommandFetch && fetched.Decode(f.payload) == nil &&
		len(fetched.Batches) == 0 {
		return true // how many long polls run out is a matter of chance
	}
	for _, ordered := range l.faults {
		if ordered.command != f.Command || ordered.times > 0 && ordered.hits == ordered.times {
			continue
		}
		do := effects[ordered.order["do"]]
		if do == nil {
			break
		}
		if ordered.frames++; ordered.frames%ordered.every != 0 {
			break
		}
		ordered.hits++
		return do(l, f, ordered)
	}
	return true
}

func drop(l *link, _ *frame, _ *fault) bool {
	l.cut()
	return false
}

func trickle(_ *link, f *frame, ordered *fault) bool {
	f.transit = ordered.order.Duration("for")
	return true
}

func reject(l *link, f *frame, ordered *fault) bool {
	order := ordered.order
	rejection := &proto.Error{Code: proto.Code(order.Int("code")), Text: "injected by the scenario",
		WaitMs: uint32(order.Int("wait"))}
	for _, c := range proto.Codes() {
		if c.Name == order["code"] {
			rejection.Code = c.Code
		}
	}
	if order.Has("end") {
		rejection.Truncation = &proto.Truncation{Epoch: -1, EndOffset: int64(order.Int("end"))}
	}
	l.reject(f, rejection)
	return false
}

// compact takes the records with odd offsets out of a FETCH's answer.
func compact(_ *link, f *frame, _ *fault) bool {
	var m proto.FetchResponse
	err := m.Decode(f.payload)
	rest := m.Batches
	m.Batches = nil
	for err == nil && len(rest) > 0 {
		var batch proto.Batch
		if batch, rest, err = proto.NextBatch(rest); err == nil {
			m.Batches, _, err = new(proto.BatchFilter).Append(m.Batches, batch, frameBytesMax,
				func(r *proto.Record) bool { return r.Offset%2 == 0 })
		}
	}
	f.payload = m.AppendTo(nil)
	return true
}
