package native

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// Receive handles incoming bytes, which need not align with frames.
func (s *session) Receive(b []byte) {
	s.pinged, s.listed = false, 0
	s.reportProgress()
	for len(b) > 0 && s.state != stateEnded {
		switch s.in.phase {
		case phaseHeader:
			b = s.parseHeader(b)
		case phaseBody:
			b = s.parseBody(b)
		case phaseProduce:
			b = s.parseProduce(b)
		case phaseBatch:
			b = s.parseBatch(b)
		case phaseSkip:
			n := min(len(b), s.in.left)
			s.in.left -= n
			b = b[n:]
			s.in.skip()
		}
	}
}

// parseHeader reads a frame header, which is almost always complete in b.
func (s *session) parseHeader(b []byte) []byte {
	in := &s.in
	at := b
	if in.held == 0 {
		in.begun = s.reactor.Uptime()
	}
	if in.held > 0 || len(b) < proto.FrameHeaderBytes {
		n := copy(in.partial[in.held:], b)
		in.held += n
		b = b[n:]
		at = in.partial[:in.held]
	} else {
		b = b[proto.FrameHeaderBytes:]
	}
	limit := uint32(lengthMax)
	if s.state == stateHandshake {
		limit = core.HandshakeFrameBytesMax
	} else if !s.conn.LoggedIn() {
		limit = netio.LoginBytesMax
	}
	header, ok, err := proto.DecodeFrameHeader(at, limit)
	if err != nil {
		e := proto.AsError(err)
		if broken, ok := errors.AsType[*proto.FrameError](err); ok && broken.Code == proto.CodeFrameTooLarge {
			e = &proto.Error{Code: broken.Code, Text: err.Error(), Limit: uint64(limit)}
		}
		s.end(0, e)
		return nil
	}
	if !ok {
		return b
	}
	in.held = 0
	in.header = header
	in.left = header.PayloadBytes()
	s.beginFrame()
	// A frame without a payload is complete with its header.
	if in.left == 0 && s.state != stateEnded {
		switch in.phase {
		case phaseBody:
			s.parseBody(nil)
		case phaseProduce:
			s.parseProduce(nil)
		default:
			in.phase = phaseHeader
		}
	}
	return b
}

// rule holds the constraints on a command's requests.
type rule struct {
	known    bool
	versions proto.VersionRange
	window   bool // counts against the window
}

// rules is indexed by command number. It is derived from proto, so the two cannot disagree.
var rules = func() (t [128]rule) {
	for _, info := range proto.Commands() {
		if !info.Request {
			continue
		}
		exempt := []proto.Command{proto.CommandHello, proto.CommandAuth, proto.CommandPing, proto.CommandCredit}
		t[info.Command] = rule{
			known:    true,
			versions: proto.VersionRange{VersionMin: info.VersionMin, VersionMax: info.VersionMax},
			window:   !slices.Contains(exempt, info.Command),
		}
	}
	return t
}()

// beginFrame checks a frame's header and decides how to handle its payload.
func (s *session) beginFrame() {
	h := &s.in.header
	r := s.reactor
	r.Stats.FramesReceived++
	s.in.phase = phaseBody
	if s.state == stateHandshake && (h.Command != proto.CommandHello || h.Answer) {
		s.end(h.RequestID,
			proto.CodeHandshakeRequired.Errorf("%v came before HELLO; send HELLO first", h.Command))
		return
	}
	if !carriesBatch(h.Command) && h.PayloadBytes() > core.RequestBytesMax {
		s.end(h.RequestID, requestTooLarge(h))
		return
	}
	if h.Answer {
		s.beginResponse(h)
		return
	}
	rule := &rules[h.Command&0x7f]
	switch {
	case !rule.known:
		s.refuse(proto.CodeUnknownCommand.Errorf("unsupported command %d; the HELLO response lists the supported commands",
			uint8(h.Command)))
		return
	case h.RequestID&proto.ServerIDBit != 0:
		s.refuse(proto.CodeInvalidRequest.Errorf("request ID %d has its top bit set, which is reserved for requests from the broker",
			h.RequestID))
		return
	case h.Command == proto.CommandHello:
		s.reservePayload(h)
		return // HELLO gets a response at any version
	case h.Version < rule.versions.VersionMin || h.Version > rule.versions.VersionMax:
		s.refuse(&proto.Error{
			Code: proto.CodeUnsupportedVersion,
			Text: fmt.Sprintf("version %d of %v is not supported: use versions %d to %d", h.Version,
				h.Command,
				rule.versions.VersionMin, rule.versions.VersionMax),
			Versions: &rule.versions,
		})
		return
	}
	if e := s.allowCommand(h.Command); e != nil {
		s.refuse(e)
		return
	}
	s.conn.Client.Commands[h.Command&0x7f] = h.Version
	if !rule.window {
		s.reservePayload(h)
		return
	}
	if !s.charge(h) {
		return
	}
	switch {
	case r.Phase() != netio.Serving:
		s.reject(h.RequestID, errShuttingDown)
		s.in.skip()
	case !s.reservePayload(h):
	case carriesBatch(h.Command):
		s.in.phase = phaseProduce
		if !s.producing {
			s.producing = true
			r.Stats.Producers++
		}
	case !s.consuming && (h.Command == proto.CommandFetch || h.Command == proto.CommandSubscribe ||
		h.Command == proto.CommandLease):
		s.consuming = true
		r.Stats.Consumers++
	}
}

// refuse sends an error for the current frame, which is not pending, and skips its payload.
func (s *session) refuse(e *proto.Error) {
	s.fail(s.in.header.RequestID, e)
	s.in.skip()
}

// requestTooLarge returns the error for a payload that is too large to buffer on the heap.
func requestTooLarge(h *proto.FrameHeader) *proto.Error {
	return netio.LimitError(proto.CodeFrameTooLarge, core.RequestBytesMax+proto.FrameHeaderBytes-4,
		"a payload of %d bytes is too large for %v: only PRODUCE may exceed %d bytes",
		h.PayloadBytes(), h.Command, core.RequestBytesMax)
}

// charge counts a request against the window and records it as pending.
func (s *session) charge(h *proto.FrameHeader) bool {
	bytes := int64(h.PayloadBytes())
	s.growWindow(s.window.bytes + bytes)
	if h.Command == proto.CommandHeartbeat {
		s.growWindowForPoll()
	}
	switch {
	case s.inFlight.find(h.RequestID) != nil:
		s.refuse(proto.CodeInvalidRequest.Errorf("request ID %d is already in use by a request in flight",
			h.RequestID))
		return false
	case s.inFlight.count >= s.reactor.settings.WindowRequests:
		s.end(h.RequestID, netio.LimitError(proto.CodeWindowExceeded, int(s.window.enforced),
			"more than %d requests are in flight; wait for responses (HELLO and CREDIT announce the limit)",
			s.reactor.settings.WindowRequests))
		return false
	case s.window.bytes > 0 && s.window.bytes+bytes > s.window.enforced:
		s.end(h.RequestID, netio.LimitError(proto.CodeWindowExceeded, int(s.window.enforced),
			"this request (%d bytes) plus the %d bytes already in flight exceeds the window of %d bytes; wait for responses (HELLO and CREDIT announce the limit)",
			bytes, s.window.bytes, s.window.enforced))
		return false
	}
	s.window.bytes += bytes
	entry := s.inFlight.add(h.RequestID)
	entry.bytes, entry.command, entry.received = uint32(bytes), h.Command, s.reactor.Now()
	return true
}

// beginResponse handles a client's response to a request from the broker. PING is the only such
// request that gets a response.
func (s *session) beginResponse(h *proto.FrameHeader) {
	if h.Command != proto.CommandPing || h.RequestID&proto.ServerIDBit == 0 {
		s.refuse(proto.CodeMalformedRequest.Errorf("unexpected response to %v: the broker sent no such request",
			h.Command))
		return
	}
	if s.window.barrier != 0 && h.RequestID == s.window.barrier {
		s.enforceWindow()
	}
	s.in.skip()
}

// parseBody buffers a payload and handles it once it is complete.
func (s *session) parseBody(b []byte) []byte {
	in := &s.in
	n := min(len(b), in.left)
	if len(in.body) == 0 && n == in.left { // the whole payload is in b
		in.left = 0
		in.phase = phaseHeader
		s.serve(b[:n])
		return b[n:]
	}
	if in.body == nil {
		in.body = s.reactor.GetBuffer()
	}
	in.body = append(in.body, b[:n]...) // grows with the received size, not the announced one
	in.left -= n
	if in.left == 0 {
		body := in.body
		in.body = nil
		in.phase = phaseHeader
		s.serve(body)
		s.reactor.PutBuffer(body)
	}
	return b[n:]
}
