package operate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// DeadLetter is a record in a dead-letter topic. A record without provenance was not written by a
// queue group.
type DeadLetter struct {
	*pulsemq.Record
	Provenance deadletter.Provenance
	Foreign    error // why the record is not a dead-lettered message
	State      pulsemq.DeadLetterState
}

// NewDeadLetter parses a record's provenance.
func NewDeadLetter(r *pulsemq.Record) DeadLetter {
	headers := make([]proto.Header, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = proto.Header{Key: []byte(h.Key), Value: h.Value}
	}
	l := DeadLetter{Record: r}
	l.Provenance, l.Foreign = deadletter.ParseProvenance(headers)
	return l
}

// own returns the headers that the record had before it was dead-lettered.
func (l *DeadLetter) own() (headers []pulsemq.Header) {
	for _, h := range l.Headers {
		if !strings.HasPrefix(h.Key, deadletter.HeaderPrefix) {
			headers = append(headers, h)
		}
	}
	return headers
}

// original returns the message that failed, at its position in its own topic.
func (l *DeadLetter) original() *pulsemq.Record {
	p := &l.Provenance
	headers := slices.DeleteFunc(slices.Clone(l.Headers), func(h pulsemq.Header) bool {
		return strings.HasPrefix(h.Key, deadletter.HeaderPrefix) && h.Key != proto.HeaderID && h.Key != proto.HeaderPriority
	})
	return &pulsemq.Record{Topic: p.Topic, Partition: p.Partition, Offset: p.Offset,
		Timestamp: time.UnixMilli(max(p.Timestamp, 0)), Key: l.Key, Value: l.Value, Headers: headers}
}

// DeadLetterFilter matches dead-lettered messages in which a field equals a value.
type DeadLetterFilter struct{ name, value string }

// deadLetterFields lists the fields that a filter can use, in addition to header.NAME.
var deadLetterFields = []string{"topic", "partition", "offset", "group", "reason", "attempts", "key",
	"id", "text", "shape", "state", messageFilter, "task"}

// messageFilter selects one message by its position in the dead-letter topic, as PARTITION@OFFSET.
const messageFilter = "message"

// anyIDFilter matches a message ID or a task ID. Only FailedJobs uses it.
const anyIDFilter = "any-id"

func positionFilter(partition uint32, offset int64) DeadLetterFilter {
	return DeadLetterFilter{messageFilter, fmt.Sprintf("%d@%d", partition, offset)}
}

// position returns the message that a messageFilter selects.
func (f *DeadLetterFilter) position() (partition uint32, offset int64, ok bool) {
	_, err := fmt.Sscanf(f.value, "%d@%d", &partition, &offset)
	return partition, offset, err == nil && offset >= 0 && *f == positionFilter(partition, offset)
}

// NewDeadLetterFilter validates the field name and returns a filter.
func NewDeadLetterFilter(name, value string) (DeadLetterFilter, error) {
	if header, is := strings.CutPrefix(name, "header."); (!is || header == "") &&
		!slices.Contains(deadLetterFields, name) {
		return DeadLetterFilter{}, Inputf("the filter name must be header.NAME or one of: %s",
			strings.Join(deadLetterFields, ", "))
	}
	f := DeadLetterFilter{name, value}
	if _, _, ok := f.position(); name == messageFilter && !ok {
		return DeadLetterFilter{}, Inputf("a message must be PARTITION@OFFSET, such as 0@17")
	}
	if name == "state" && !slices.Contains([]string{"waiting", "replayed", "discarded"}, value) {
		return DeadLetterFilter{}, Inputf("a state must be waiting, replayed or discarded")
	}
	return f, nil
}

// holds reports whether a message matches. A record without provenance has no provenance fields.
func (f *DeadLetterFilter) holds(l *DeadLetter) bool {
	if header, is := strings.CutPrefix(f.name, "header."); is {
		return slices.ContainsFunc(l.Headers, func(h pulsemq.Header) bool { return h.Key == header && string(h.Value) == f.value })
	}
	switch f.name {
	case messageFilter:
		return *f == positionFilter(l.Partition, l.Offset)
	case anyIDFilter:
		return hasID(l.Record, f.value)
	case "state":
		return l.State.String() == f.value
	case "key":
		return l.Key != nil && string(l.Key) == f.value
	}
	return l.Foreign == nil && l.field(f.name) == f.value
}

// field returns the value that a filter on the provenance or the ID compares.
func (l *DeadLetter) field(name string) string {
	switch p := &l.Provenance; name {
	case "topic":
		return p.Topic
	case "partition":
		return strconv.FormatUint(uint64(p.Partition), 10)
	case "offset":
		return strconv.FormatInt(p.Offset, 10)
	case "id":
		return l.ID()
	case "task":
		name, _ := TaskOf(l.Headers)
		return name
	case "group":
		return p.Group
	case "text":
		return p.Text
	case "shape":
		return errorShape(fmt.Sprintf("%.1024s", p.Text)) // only a forged text is longer
	case "reason":
		return p.Reason
	default:
		return strconv.FormatUint(uint64(p.Attempts), 10)
	}
}

// AllHold reports whether a dead-lettered message matches all filters.
func AllHold(filters []DeadLetterFilter, l *DeadLetter) bool {
	return !slices.ContainsFunc(filters, func(f DeadLetterFilter) bool { return !f.holds(l) })
}
