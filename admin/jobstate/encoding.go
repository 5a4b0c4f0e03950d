package jobstate

import (
	"encoding/binary"
	"errors"

	"github.com/pulsemq/pulsemq/proto"
)

// A backup stores a state in this form:
//
//	CRC-32C of the rest u32 | for each level: length u32, an EXPORT_JOBS response with all its jobs

var errCorrupt = errors.New("the states of its jobs are corrupt")

// Encode returns the state in its stored form.
func (s *State) Encode() []byte {
	b := make([]byte, 4)
	for _, l := range s.Levels {
		page := proto.ExportJobsResponse{Layout: s.Layout, Ranges: l.Jobs, NextOffset: l.Next}
		b = page.AppendTo(binary.BigEndian.AppendUint32(b, uint32(page.Size())))
	}
	binary.BigEndian.PutUint32(b, proto.CRC(b[4:]))
	return b
}

// Decode reads the result of Encode.
func Decode(b []byte) (*State, error) {
	if len(b) <= 4 || binary.BigEndian.Uint32(b) != proto.CRC(b[4:]) {
		return nil, errCorrupt
	}
	s := new(State)
	for b = b[4:]; len(b) >= 4; {
		var page proto.ExportJobsResponse
		end := 4 + int(binary.BigEndian.Uint32(b))
		if end > len(b) || page.Decode(b[4:end]) != nil {
			return nil, errCorrupt
		}
		s.Layout, s.Levels, b = page.Layout, append(s.Levels, Level{page.Ranges, page.NextOffset}), b[end:]
	}
	if len(b) > 0 || len(s.Levels) != len(s.Layout.Levels) {
		return nil, errCorrupt
	}
	return s, nil
}
