package deadletter

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// HeaderPrefix starts the header names reserved for the broker. PulseMQ's clients refuse to send
// them.
const HeaderPrefix = "mq-"

// The names of the headers.
const (
	HeaderTopic     = proto.HeaderTopic
	HeaderPartition = "mq-partition"
	HeaderOffset    = "mq-offset"
	HeaderTimestamp = "mq-timestamp"
	HeaderGroup     = proto.HeaderGroup
	HeaderAttempts  = "mq-attempts"
	HeaderReason    = "mq-reason"
)

// headerNames are the names of all headers, in the order in which they are written.
var headerNames = [...]string{HeaderTopic, HeaderPartition, HeaderOffset, HeaderTimestamp,
	HeaderGroup, HeaderAttempts, HeaderReason}

// textSeparator separates the one-word reason from the worker's error text.
const textSeparator = ": "

// Provenance describes where a dead letter came from and why it failed.
type Provenance struct {
	Topic     string
	Partition uint32
	Offset    int64
	Timestamp int64 // of the original record, in Unix milliseconds
	Group     string
	Attempts  uint32
	Reason    string // one word
	Text      string // the worker's error text, if any
	Stack     string // the error's stack trace, if any
}

// AppendHeaders appends a record's own headers, its ID and priority, and then the provenance.
func (p *Provenance) AppendHeaders(dst, of []proto.Header) []proto.Header {
	dst = AppendUserHeaders(dst, of)
	all, _ := proto.AttributesOf(of) // invalid attributes were never in effect
	kept := proto.Attributes{ID: all.ID, Priority: all.Priority}
	dst = kept.AppendHeaders(dst, nil)
	reason := p.Reason
	if p.Stack != "" {
		reason += textSeparator + p.Text + proto.StackTraceSeparator + p.Stack
	} else if p.Text != "" {
		reason += textSeparator + p.Text
	}
	for i, value := range [len(headerNames)]string{
		p.Topic, strconv.FormatUint(uint64(p.Partition), 10), strconv.FormatInt(p.Offset, 10),
		strconv.FormatInt(p.Timestamp, 10),
		p.Group, strconv.FormatUint(uint64(p.Attempts), 10), reason,
	} {
		dst = append(dst, proto.Header{Key: []byte(headerNames[i]), Value: []byte(value)})
	}
	return dst
}

// AppendUserHeaders appends a record's own headers: those that don't start with HeaderPrefix.
func AppendUserHeaders(dst, of []proto.Header) []proto.Header {
	for _, h := range of {
		if !bytes.HasPrefix(h.Key, []byte(HeaderPrefix)) {
			dst = append(dst, h)
		}
	}
	return dst
}

// ParseProvenance parses the headers written by AppendHeaders. The error names a header that is
// missing, duplicated or malformed, which means that the record is not a dead letter from the
// broker.
func ParseProvenance(headers []proto.Header) (Provenance, error) {
	var values [len(headerNames)][]byte
	for _, h := range headers {
		at := slices.Index(headerNames[:], string(h.Key))
		if at < 0 {
			continue
		}
		if values[at] != nil {
			return Provenance{}, fmt.Errorf("header %s appears twice", headerNames[at])
		}
		values[at] = append([]byte{}, h.Value...) // an empty value is not a missing one
	}
	for i, v := range values {
		if v == nil {
			return Provenance{}, fmt.Errorf("header %s is missing", headerNames[i])
		}
	}
	var err error
	number := func(at, bits int) uint64 {
		// All numbers are written without a sign.
		n, bad := strconv.ParseUint(string(values[at]), 10, bits)
		if bad != nil && err == nil {
			err = fmt.Errorf("header %s is not a valid number", headerNames[at])
		}
		return n
	}
	p := Provenance{
		Topic: string(values[0]), Partition: uint32(number(1, 32)), Offset: int64(number(2, 63)),
		Timestamp: int64(number(3, 63)),
		Group:     string(values[4]), Attempts: uint32(number(5, 32)),
	}
	p.Reason, p.Text, _ = strings.Cut(string(values[6]), textSeparator)
	p.Text, p.Stack = proto.SplitReason(p.Text)
	if err != nil {
		return Provenance{}, err
	}
	return p, nil
}
