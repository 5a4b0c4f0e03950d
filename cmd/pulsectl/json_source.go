package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/encoding"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// jsonMessage is a message as consume -o json writes it. A missing field is nil; a null one is not.
type jsonMessage struct {
	Key         json.RawMessage `json:"key"`
	KeyBase64   []byte          `json:"key_base64"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
	Timestamp   json.RawMessage `json:"timestamp"`
	Headers     []jsonHeader    `json:"headers"`

	// The message's original position is ignored, because it gets a new one.
	Topic      json.RawMessage `json:"topic"`
	Partition  json.RawMessage `json:"partition"`
	Offset     json.RawMessage `json:"offset"`
	Epoch      json.RawMessage `json:"epoch"`
	DeadLetter json.RawMessage `json:"dead_letter"`
}

type jsonHeader struct {
	Key         string          `json:"key"`
	Value       json.RawMessage `json:"value"`
	ValueBase64 []byte          `json:"value_base64"`
}

// jsonSource reads a sequence of JSON values, or array elements if the input starts with an array.
type jsonSource struct {
	flags     *produceFlags
	documents bool // each JSON value is a payload, not a whole message
	counter   *lineCounter
	decoder   *json.Decoder
	arrays    bool
	opened    bool // inside an array

	first, last int
	headers     []pulsemq.Header
}

func newJSONSource(f *produceFlags, in io.Reader, documents bool) *jsonSource {
	counter := newLineCounter(validText(in))
	buffer := bufio.NewReader(counter)
	s := &jsonSource{flags: f, documents: documents, counter: counter,
		decoder: json.NewDecoder(buffer)}
	for n := 1; ; n++ { // leading space is short, if there is any
		head, err := buffer.Peek(n)
		if err != nil {
			break // the next read returns the error again
		}
		if c := head[n-1]; !bytes.ContainsRune([]byte(" \t\r\n"), rune(c)) {
			s.arrays = c == '['
			break
		}
	}
	return s
}

func (s *jsonSource) lines() (first, last int) { return s.first, s.last }

// value returns the next JSON value exactly as written.
func (s *jsonSource) value() (json.RawMessage, error) {
	for s.arrays && !(s.opened && s.decoder.More()) {
		mark, err := s.decoder.Token() // the end of one array, or the beginning of the next
		if errors.Is(err, io.EOF) && !s.opened {
			return nil, io.EOF
		}
		if err == nil && mark != json.Delim('[') && mark != json.Delim(']') {
			err = errors.New("unexpected data after the JSON array")
		}
		if err != nil {
			return nil, s.fault(err)
		}
		s.opened = !s.opened
	}
	var raw json.RawMessage
	err := s.decoder.Decode(&raw)
	if errors.Is(err, io.EOF) && !s.opened {
		return nil, io.EOF
	}
	if err != nil {
		return nil, s.fault(err)
	}
	end := s.decoder.InputOffset()
	s.first, s.last = s.counter.line(end-int64(len(raw))), s.counter.line(end-1)
	return raw, nil
}

// fault returns an error that describes the invalid JSON and its position.
func (s *jsonSource) fault(err error) error {
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		return inputError(s.counter.lineRead(), err)
	}
	unread, _ := io.ReadAll(s.decoder.Buffered()) // it is in memory, and starts with the space before the value
	at := s.decoder.InputOffset() + int64(len(unread)-len(bytes.TrimLeft(unread, ", \t\r\n")))
	if syntax := (*json.SyntaxError)(nil); errors.As(err, &syntax) {
		at = max(at, syntax.Offset-1)
	} else if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		err = errors.New("the JSON value that starts here is incomplete")
	}
	return inputError(s.counter.line(at), err)
}

func (s *jsonSource) next(m *pulsemq.Message) error {
	raw, err := s.value()
	if err != nil {
		return err
	}
	if s.documents {
		m.Value = s.flags.value(compact(raw))
		return nil
	}
	if err := s.fill(m, raw); err != nil {
		return inputError(s.first, err)
	}
	return nil
}

func (s *jsonSource) fill(m *pulsemq.Message, raw json.RawMessage) error {
	var message jsonMessage
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&message); err != nil {
		return fmt.Errorf("not a message in the format that consume -o json prints (%s); use --input documents to send arbitrary JSON",
			strings.TrimPrefix(err.Error(), "json: "))
	}
	if message.Value == nil && message.ValueBase64 == nil {
		return errors.New("\"value\" is missing (use null for no value); use --input documents to send arbitrary JSON")
	}
	if !s.flags.keyGiven {
		m.Key = jsonBytes(message.Key, message.KeyBase64)
	}
	m.Value = s.flags.value(jsonBytes(message.Value, message.ValueBase64))
	if text := jsonBytes(message.Timestamp, nil); text != nil && !s.flags.timestampGiven {
		var err error
		if m.Timestamp, err = jsonMoment(string(text), message.Offset != nil); err != nil {
			return err
		}
	}
	s.headers = append(s.headers[:0], s.flags.fixed...)
	for _, h := range message.Headers {
		s.headers = append(s.headers, pulsemq.Header{Key: h.Key,
			Value: jsonBytes(h.Value, h.ValueBase64)})
	}
	m.Headers = s.headers
	s.flags.attributes.keepExported(m)
	return nil
}

// jsonMoment reads a message's timestamp. An exported message has the milliseconds that the broker stored,
// whatever their number of digits.
func jsonMoment(text string, exported bool) (time.Time, error) {
	if text == "-1" { // pulsectl consume prints that for a message without a timestamp
		return time.Time{}, nil
	}
	if millis, err := strconv.ParseInt(text, 10, 64); err == nil && millis >= 0 && exported {
		return time.UnixMilli(millis), nil
	}
	return inputMoment(text, time.Now())
}

// compact removes insignificant whitespace from JSON, so that a message prints as one line.
func compact(raw json.RawMessage) []byte {
	var b bytes.Buffer
	err := json.Compact(&b, raw)
	core.Assert(err == nil, "JSON that was read can be read")
	return b.Bytes()
}

// jsonBytes returns the bytes of a string, of NAME_base64, or of any other value as compact JSON.
// It returns nil for null.
func jsonBytes(raw json.RawMessage, decoded []byte) []byte {
	switch {
	case raw == nil:
		return decoded
	case string(raw) == "null":
		return nil
	case raw[0] != '"':
		return compact(raw)
	}
	var text string
	err := json.Unmarshal(raw, &text)
	core.Assert(err == nil, "JSON that was read can be read")
	return []byte(text)
}
