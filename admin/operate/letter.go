package operate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// Letter is a record of a dead-letter topic. Whoever wrote one without provenance, it was no queue
// group.
type Letter struct {
	*pulsemq.Record
	Provenance deadletter.Provenance
	Foreign    error // why it is no dead letter
}

// NewLetter reads where a record comes from.
func NewLetter(r *pulsemq.Record) Letter {
	headers := make([]proto.Header, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = proto.Header{Key: []byte(h.Key), Value: h.Value}
	}
	l := Letter{Record: r}
	l.Provenance, l.Foreign = deadletter.ParseProvenance(headers)
	return l
}

// own are the headers that the record had before it died.
func (l *Letter) own() (headers []pulsemq.Header) {
	for _, h := range l.Headers {
		if !strings.HasPrefix(h.Key, deadletter.HeaderPrefix) {
			headers = append(headers, h)
		}
	}
	return headers
}

// LetterFilter is a condition on letters: a field has exactly a value.
type LetterFilter struct{ name, value string }

// letterFields are what a filter may name, besides header.NAME.
var letterFields = []string{"topic", "partition", "offset", "group", "reason", "attempts", "key",
	"id", "text", messageFilter}

// messageFilter selects one message by its position in the dead-letter topic, as PARTITION@OFFSET.
const messageFilter = "message"

func positionFilter(partition uint32, offset int64) LetterFilter {
	return LetterFilter{messageFilter, fmt.Sprintf("%d@%d", partition, offset)}
}

// position returns the message that a messageFilter selects.
func (f *LetterFilter) position() (partition uint32, offset int64, ok bool) {
	_, err := fmt.Sscanf(f.value, "%d@%d", &partition, &offset)
	return partition, offset, err == nil && offset >= 0 && *f == positionFilter(partition, offset)
}

// NewLetterFilter checks the name.
func NewLetterFilter(name, value string) (LetterFilter, error) {
	if header, is := strings.CutPrefix(name, "header."); (!is || header == "") &&
		!slices.Contains(letterFields, name) {
		return LetterFilter{}, Inputf("the filter name must be one of %s or header.NAME",
			strings.Join(letterFields, ", "))
	}
	f := LetterFilter{name, value}
	if _, _, ok := f.position(); name == messageFilter && !ok {
		return LetterFilter{}, Inputf("a message must be PARTITION@OFFSET, such as 0@17")
	}
	return f, nil
}

// holds says whether a letter has it. A record without provenance has none of its fields.
func (f *LetterFilter) holds(l *Letter) bool {
	p := &l.Provenance
	if header, is := strings.CutPrefix(f.name, "header."); is {
		for _, h := range l.Headers {
			if h.Key == header && string(h.Value) == f.value {
				return true
			}
		}
		return false
	}
	if f.name == messageFilter {
		return *f == positionFilter(l.Partition, l.Offset)
	}
	if f.name == "key" {
		return l.Key != nil && string(l.Key) == f.value
	}
	if l.Foreign != nil {
		return false
	}
	switch f.name {
	case "topic":
		return p.Topic == f.value
	case "partition":
		return strconv.FormatUint(uint64(p.Partition), 10) == f.value
	case "offset":
		return strconv.FormatInt(p.Offset, 10) == f.value
	case "id":
		return l.ID() == f.value
	case "group":
		return p.Group == f.value
	case "text":
		return p.Text == f.value
	case "reason":
		return p.Reason == f.value
	}
	return strconv.FormatUint(uint64(p.Attempts), 10) == f.value
}

// AllHold says whether a letter passes the filters.
func AllHold(filters []LetterFilter, l *Letter) bool {
	for i := range filters {
		if !filters[i].holds(l) {
			return false
		}
	}
	return true
}
