package shard

import (
	"iter"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file builds a shard's routes and turn from the entries in parts.go, and creates their parts.

// partType registers a port.Part, its shard-wide service, or both.
type partType struct {
	section section
	kinds   partitionKind // the partitions that may have the part
	create  func(*partitionState) port.Part
	// An eager part is created with its partition. Any other part is created by its first frame,
	// section, request or message, or once wanted returns true for a partition that serves.
	eager  bool
	wanted func(*partitionState) bool

	frame    format.FrameKind // the frames that it replays
	observes format.FrameKind // further frames that it replays, but that don't create it
	// flagged is called for a frame with flags, whether it is appended or replayed, before any part
	// sees the frame.
	flagged    func(s *partitionState, flags uint16, base core.Offset)
	storeEmpty bool // its section is stored even when it is empty
	point      pointRule

	requests []mail.RequestKind // routed to the part, which must be a port.Receiver
	messages []mail.MessageKind // routed to the part, which must be a port.MessageReceiver
	// handlers take requests for a partition of any kind, whether or not it has the part.
	handlers map[mail.RequestKind]partitionHandler
	service  port.Service
}

// partitionHandler takes a copy of the request, because otherwise every request would escape to the
// heap. After an error, the caller still owns the request.
type partitionHandler func(*partition, mail.Request) *proto.Error

// pointRule says what a restore point stores of a part.
type pointRule uint8

const (
	pointCommitted pointRule = iota // its committed state
	pointEditable                   // a copy of it, which a port.PointEditor may change
	pointOmitted
)

// registry holds a shard's part types, and their services by phase and by kind of request.
type registry struct {
	// types are in the order in which parts are stored, replayed and started. They are stopped in
	// reverse order.
	types []partType

	phases     [port.PhaseCount][]func()
	busy, idle []func() bool

	partitionRequests [256]partitionHandler
	requests          [256]func(*mail.Request)
	messages          map[mail.MessageKind]func(*mail.Message)
	// The request or message that is being handled. The caller's would escape to the heap.
	request mail.Request
	message mail.Message
}

// listPartTypes is a variable so that tests can add an entry.
var listPartTypes = (*Machine).partTypes

// register builds the machine's registry.
func (m *Machine) register() {
	r := &m.registry
	r.messages = make(map[mail.MessageKind]func(*mail.Message))
	for _, t := range listPartTypes(m) {
		r.addService(&t.service)
		for kind, handle := range t.handlers {
			r.partitionRequests[kind] = handle
		}
		if t.create != nil {
			r.types = append(r.types, t)
		}
	}
	slices.SortFunc(r.types, func(a, b partType) int { return a.section.rank() - b.section.rank() })
	for order, t := range r.types {
		for _, kind := range t.requests {
			r.partitionRequests[kind] = func(p *partition, q mail.Request) *proto.Error {
				if p.kind&t.kinds == 0 {
					return p.unsupported(&q)
				}
				p.part(order).(port.Receiver).Receive(q)
				return nil
			}
		}
		for _, kind := range t.messages {
			r.messages[kind] = func(msg *mail.Message) {
				if p := m.addressee(msg, t.kinds); p != nil {
					p.part(order).(port.MessageReceiver).Message(msg)
				}
			}
		}
	}
}

func (r *registry) addService(s *port.Service) {
	for kind, handle := range s.Requests {
		r.requests[kind] = handle
	}
	maps.Copy(r.messages, s.Messages)
	for phase, run := range s.Turn {
		if run != nil {
			r.phases[phase] = append(r.phases[phase], run)
		}
	}
	if s.Busy != nil {
		r.busy = append(r.busy, s.Busy)
	}
	if s.Idle != nil {
		r.idle = append(r.idle, s.Idle)
	}
}

// run lets the services do their work for one phase of the turn.
func (r *registry) run(phase port.Phase) {
	for _, work := range r.phases[phase] {
		work()
	}
}

// hostedPart is a part that a partition has created.
type hostedPart struct {
	port.Part
	order int // index in registry.types
}

// types returns the part types of the partition's shard.
func (s *partitionState) types() []partType { return s.machine.registry.types }

// part returns the part at an index of registry.types, and creates it on first use.
func (s *partitionState) part(order int) port.Part {
	for _, p := range s.parts {
		if p.order == order {
			return p.Part
		}
	}
	part := s.types()[order].create(s)
	s.parts = append(s.parts, hostedPart{part, order})
	slices.SortFunc(s.parts, func(a, b hostedPart) int { return a.order - b.order })
	s.gates, s.watchers = slices.Collect(each[port.BatchGate](s)), slices.Collect(each[port.BatchWatcher](s))
	if s.started {
		part.Start()
	}
	return part
}

// partBySection is like part, but returns nil if this kind of partition has no such section.
func (s *partitionState) partBySection(id section) port.Part {
	types := s.types()
	for i := range types {
		if types[i].section == id && types[i].kinds&s.kind != 0 {
			return s.part(i)
		}
	}
	return nil
}

// createWanted creates the parts that a serving partition needs with its current settings.
func (s *partitionState) createWanted() {
	types := s.types()
	for i := range types {
		if t := &types[i]; t.wanted != nil && t.kinds&s.kind != 0 && t.wanted(s) {
			s.part(i)
		}
	}
}

// announce tells the part types of a frame's flags. See partType.flagged.
func (s *partitionState) announce(flags uint16, base core.Offset) {
	types := s.types()
	for i := 0; flags != 0 && i < len(types); i++ {
		if t := &types[i]; t.flagged != nil && t.kinds&s.kind != 0 {
			t.flagged(s, flags, base)
		}
	}
}

// existing returns the first part that the partition has created and that is a T, or nil.
func existing[T any](s *partitionState) (none T) {
	for _, p := range s.parts {
		if part, ok := p.Part.(T); ok {
			return part
		}
	}
	return none
}

// each iterates over the partition's parts that implement a hook.
func each[Hook any](s *partitionState) iter.Seq[Hook] {
	return func(yield func(Hook) bool) {
		for _, p := range s.parts {
			if hook, ok := p.Part.(Hook); ok && !yield(hook) {
				return
			}
		}
	}
}
