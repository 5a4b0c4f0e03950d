package proto

import (
	"encoding/binary"
	"fmt"
)

const (
	// FrameHeaderBytes is the size of a frame's header on the wire.
	FrameHeaderBytes = 14

	// frameLengthMin is the size of the header fields that the length includes: version, command
	// and request ID.
	frameLengthMin = FrameHeaderBytes - 4

	// responseBit is set in the command byte of a response.
	responseBit = 0x80

	// ServerIDBit is the top bit of a request ID. It is set only in requests that the broker
	// initiates.
	ServerIDBit = 1 << 63

	// Magic is the protocol marker in HELLO: "PMQ1" in ASCII.
	Magic = 0x504D5131
)

// FrameHeader is the start of every frame:
//
//	length u32 | version u8 | command u8 | request id u64
//
// Invariant: Length counts everything after the length field, so it is at least 10.
type FrameHeader struct {
	Length    uint32 // bytes after the length field
	Version   uint8  // version of the command
	Command   Command
	Answer    bool
	RequestID uint64 // 0 only in an ERROR for the whole connection
}

// FrameError reports broken framing. The rest of the connection's data cannot be parsed.
type FrameError struct {
	Code   Code // FRAME_TOO_LARGE or MALFORMED_REQUEST
	Length uint32
	Max    uint32
}

func (e *FrameError) Error() string {
	return fmt.Sprintf("frame length %d is not allowed: it must be %d to %d", e.Length,
		frameLengthMin,
		e.Max)
}

// Unwrap lets errors.Is find the code.
func (e *FrameError) Unwrap() error { return e.Code }

// PayloadBytes returns the number of bytes that follow the header.
func (h *FrameHeader) PayloadBytes() int { return int(h.Length) - frameLengthMin }

// FrameBytes returns the size of the whole frame, including the length field.
func (h *FrameHeader) FrameBytes() int { return int(h.Length) + 4 }

// DecodeFrameHeader parses the header at the start of b. If b is shorter than FrameHeaderBytes, it
// returns false and no error, unless the length field is already invalid. lengthMax is the maximum
// value of the length field.
func DecodeFrameHeader(b []byte, lengthMax uint32) (FrameHeader, bool, error) {
	if len(b) < 4 {
		return FrameHeader{}, false, nil
	}
	length := binary.BigEndian.Uint32(b)
	if length < frameLengthMin {
		return FrameHeader{}, false, &FrameError{Code: CodeMalformedRequest, Length: length,
			Max: lengthMax}
	}
	if length > lengthMax {
		return FrameHeader{}, false, &FrameError{Code: CodeFrameTooLarge, Length: length,
			Max: lengthMax}
	}
	if len(b) < FrameHeaderBytes {
		return FrameHeader{}, false, nil
	}
	return FrameHeader{
		Length:    length,
		Version:   b[4],
		Command:   Command(b[5] &^ responseBit),
		Answer:    b[5]&responseBit != 0,
		RequestID: binary.BigEndian.Uint64(b[6:]),
	}, true, nil
}

// AppendFrameHeader appends a frame header, computing its length field from payloadBytes.
func AppendFrameHeader(b []byte, h FrameHeader, payloadBytes int) []byte {
	command := byte(h.Command)
	if h.Answer {
		command |= responseBit
	}
	b = binary.BigEndian.AppendUint32(b, uint32(payloadBytes+frameLengthMin))
	b = append(b, h.Version, command)
	return binary.BigEndian.AppendUint64(b, h.RequestID)
}

// Message is the payload of a frame: one of the generated request, response and push structures.
type Message interface {
	Command() Command
	IsAnswer() bool
	Size() int
	AppendTo(b []byte) []byte
	Decode(b []byte) error
}

// AppendFrame appends a complete frame that contains the message.
func AppendFrame(b []byte, requestID uint64, m Message) []byte {
	h := FrameHeader{Version: messageVersion(m), Command: m.Command(), Answer: m.IsAnswer(),
		RequestID: requestID}
	return m.AppendTo(AppendFrameHeader(b, h, m.Size()))
}

// BeginFrame appends a header for a payload that is built incrementally, and returns the frame's
// position in b. Call EndFrame after appending the payload.
func BeginFrame(b []byte, h FrameHeader) ([]byte, int) {
	start := len(b)
	return AppendFrameHeader(b, h, 0), start
}

// EndFrame sets the length of the frame that runs from start to the end of b. trailing is the
// number of further bytes that will be sent without being copied into b.
func EndFrame(b []byte, start, trailing int) {
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4+trailing))
}
