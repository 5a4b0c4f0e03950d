package proxy

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/proto"
)

// fault is something that is done to frames of one command.
type fault struct {
	order        line.Fields
	command      proto.Command
	codes        []proto.Code
	every, times int // it hits every n-th frame, so many times; 0 times is until Heal
	frames, hits int
}

func (f *fault) pending() bool { return f.hits < max(f.times, 1) }

// trigger counts a frame, and reports whether the fault hits it.
func (f *fault) trigger() bool {
	if f.frames++; f.frames%f.every != 0 {
		return false
	}
	f.hits++
	return true
}

// rejection returns the error for the latest hit. Several codes take turns.
func (f *fault) rejection() *proto.Error {
	order := f.order
	rejection := &proto.Error{Code: f.codes[(f.hits-1)%len(f.codes)], Text: "injected by the scenario",
		WaitMs: uint32(order.Int("wait"))}
	if order.Has("end") {
		rejection.Truncation = &proto.Truncation{Epoch: -1, EndOffset: int64(order.Int("end"))}
	}
	if order.Has("latest") {
		rejection.Offsets = &proto.OffsetRange{Earliest: int64(order.Int("earliest")), Latest: int64(order.Int("latest"))}
	}
	return rejection
}

// An effect hurts a frame and says whether it is still forwarded.
type effect func(*link, *frame, *fault) bool

var requestFaults = map[string]effect{
	"drop-before": drop,
	"refuse":      reject,
	"refuse-push": rejectInPush,
	"trickle":     trickle,
	"ignore":      func(*link, *frame, *fault) bool { return false },
	"refuse-partitions": func(l *link, f *frame, ordered *fault) bool {
		if !l.rejectPartitions(f, ordered.rejection()) {
			ordered.hits-- // the request only grants credit or removes partitions
		}
		return true
	},
	"refuse-connection": func(l *link, f *frame, ordered *fault) bool {
		l.client.Write(proto.AppendFrame(nil, 0, ordered.rejection()))
		return drop(l, f, ordered)
	},
}

var responseFaults = map[string]effect{
	"drop-after":     drop,
	"refuse-after":   reject,
	"trickle-answer": trickle,
	"hold": func(l *link, f *frame, _ *fault) bool {
		l.held = append(l.held, f.bytes()...)
		return false
	},
	"delay": func(l *link, f *frame, ordered *fault) bool {
		time.AfterFunc(ordered.order.Duration("for"), func() { l.client.Write(f.bytes()) })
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
		rewrite(f, func(m *proto.AuthResponse) { m.LifetimeMs = 1000 })
		return true
	},
	"small-frames": func(_ *link, f *frame, _ *fault) bool {
		rewrite(f, func(m *proto.HelloResponse) { m.Limits.FrameBytesMax = 64 << 10 })
		return true
	},
	"other-cluster": func(_ *link, f *frame, _ *fault) bool {
		rewrite(f, func(m *proto.HelloResponse) { m.ClusterID = "another-cluster" })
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
	f := &fault{order: order, command: command, every: max(order.Int("every"), 1)}
	for _, name := range strings.Split(cmp.Or(order["code"], "INTERNAL"), ",") {
		code, err := codeNamed(name)
		if err != nil {
			return err
		}
		f.codes = append(f.codes, code)
	}
	f.times = len(f.codes)
	if order.Has("times") {
		f.times = order.Int("times")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = append(p.faults, f)
	for l := range p.links {
		l.checkSubscribed()
	}
	return nil
}

// Hits returns how often the current faults have been triggered.
func (p *Proxy) Hits() (hits int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.faults {
		hits += f.hits
	}
	return hits
}

func commandNamed(name string) (proto.Command, error) {
	for _, c := range proto.Commands() {
		if c.Name == name {
			return c.Command, nil
		}
	}
	return 0, fmt.Errorf("unknown protocol command %q", name)
}

// codeNamed accepts an error code's name or number.
func codeNamed(name string) (proto.Code, error) {
	for _, c := range proto.Codes() {
		if c.Name == name {
			return c.Code, nil
		}
	}
	number, err := strconv.ParseUint(name, 10, 16)
	if err != nil {
		return 0, fmt.Errorf("unknown error code %q", name)
	}
	return proto.Code(number), nil
}

// nextFault returns the first fault of a command that is not used up, or nil.
func (p *Proxy) nextFault(command proto.Command) *fault {
	for _, f := range p.faults {
		if f.command == command && (f.times == 0 || f.hits < f.times) {
			return f
		}
	}
	return nil
}

// hurt applies the next fault of the frame's command. A DELIVER counts as a FETCH response.
func (l *link) hurt(f *frame, effects map[string]effect) bool {
	command := f.Command
	switch {
	case f.Answer && command == proto.CommandFetch && len(decode[proto.FetchResponse](f).Batches) == 0:
		return true // the number of empty responses is a matter of chance
	case command == proto.CommandDeliver && len(decode[proto.DeliverPush](f).Batches) > 0:
		command = proto.CommandFetch
	}
	ordered := l.nextFault(command)
	if ordered == nil {
		return true
	}
	do := effects[ordered.order["do"]]
	return do == nil || !ordered.trigger() || do(l, f, ordered)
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
	l.reject(f, ordered.rejection())
	return false
}

// compact removes the records with odd offsets from a FETCH response or a DELIVER.
func compact(_ *link, f *frame, _ *fault) bool {
	if f.Command == proto.CommandDeliver {
		rewrite(f, func(m *proto.DeliverPush) { m.Batches = evenRecords(m.Batches) })
	} else {
		rewrite(f, func(m *proto.FetchResponse) { m.Batches = evenRecords(m.Batches) })
	}
	return true
}

func evenRecords(batches []byte) (kept []byte) {
	var err error
	for err == nil && len(batches) > 0 {
		var batch proto.Batch
		if batch, batches, err = proto.NextBatch(batches); err == nil {
			kept, _, err = new(proto.BatchFilter).Append(kept, batch, frameBytesMax,
				func(r *proto.Record) bool { return r.Offset%2 == 0 })
		}
	}
	return kept
}
