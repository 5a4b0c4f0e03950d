package pulsemqtest

import (
	"fmt"
	"net/url"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// content is the key and value of a message or header. The API sends each as text or as base64.
type content struct {
	Key, Value  *string
	KeyBase64   []byte `json:"key_base64"`
	ValueBase64 []byte `json:"value_base64"`
}

func (c content) key() []byte   { return textOr(c.Key, c.KeyBase64) }
func (c content) value() []byte { return textOr(c.Value, c.ValueBase64) }

func textOr(text *string, binary []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return binary
}

type listedMessage struct {
	content
	Partition uint32
	Offset    int64
	Time      time.Time
	Headers   []content
	Cut       bool // the list has only the beginning of the value
}

func (a adminAPI) messages(topic string) (records []pulsemq.Record, _ error) {
	for cursor := ""; ; {
		var page struct {
			Items []listedMessage
			Next  string
		}
		path := topicPath(topic) + "/messages?from=start&limit=1000&after=" + url.QueryEscape(cursor)
		if err := a.call(path, nil, &page); err != nil {
			return nil, err
		}
		for _, m := range page.Items {
			record, err := a.record(topic, m)
			if err != nil {
				return nil, err
			}
			records = append(records, record)
		}
		if cursor = page.Next; cursor == "" {
			return records, nil
		}
	}
}

func (a adminAPI) record(topic string, m listedMessage) (r pulsemq.Record, err error) {
	r = pulsemq.Record{Topic: topic, Partition: m.Partition, Offset: m.Offset, LeaderEpoch: -1,
		Timestamp: m.Time, Key: m.key(), Value: m.value()}
	for _, h := range m.Headers {
		r.Headers = append(r.Headers, pulsemq.Header{Key: string(h.key()), Value: h.value()})
	}
	if m.Cut {
		r.Value, err = a.send(fmt.Sprintf("%s/messages/%d/%d", topicPath(topic), m.Partition, m.Offset), nil)
	}
	return r, err
}
