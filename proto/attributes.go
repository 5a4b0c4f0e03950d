package proto

import "strconv"

// The headers that carry message attributes. Numbers are decimal text. The broker honors them only
// if Batch.HasAttributes is true.
const (
	HeaderID        = "mq-id"
	HeaderDeliverAt = "mq-deliver-at"
	HeaderDelay     = "mq-delay"
	HeaderExpiresAt = "mq-expires-at"
	HeaderPriority  = "mq-priority"
)

const (

	// IDBytesMax is the maximum length of a message ID.
	IDBytesMax = 255
	// PriorityMax is the highest priority.
	PriorityMax = 3
	// AttributeMsMax is the largest timestamp or delay. It is in the year 2255, so that nanoseconds
	// fit in 63 bits.
	AttributeMsMax = 9_000_000_000_000
	// AttributeTextBytesMax is an upper bound on the text of one message's numeric attributes.
	AttributeTextBytesMax = 48
)

// Attributes are the properties of a message that the broker acts on. A zero field is unset.
type Attributes struct {
	ID        []byte
	DeliverAt int64 // delivery time in Unix milliseconds
	Delay     int64 // delivery delay in milliseconds after arrival at the broker
	ExpiresAt int64 // expiry time in Unix milliseconds
	Priority  uint8 // higher priorities are delivered first
}

// Scheduled reports whether the message has a delivery time or delay.
func (a *Attributes) Scheduled() bool { return a.DeliverAt != 0 || a.Delay != 0 }

// Expired reports whether the message has expired at the given time in Unix milliseconds.
func (a *Attributes) Expired(now int64) bool { return a.ExpiresAt != 0 && a.ExpiresAt <= now }

// Validate returns an error for attributes that every broker would reject.
func (a *Attributes) Validate() error {
	switch {
	case len(a.ID) > IDBytesMax:
		return CodeInvalidRequest.Errorf("the message ID is %d bytes long; the limit is %d",
			len(a.ID),
			IDBytesMax)
	case a.Priority > PriorityMax:
		return CodeInvalidRequest.Errorf("priority %d is invalid; it must be 0 to %d", a.Priority,
			PriorityMax)
	case a.DeliverAt != 0 && a.Delay != 0:
		return CodeInvalidRequest.Errorf("set either a delivery time or a delay, not both")
	case min(a.DeliverAt, a.Delay, a.ExpiresAt) < 0,
		max(a.DeliverAt, a.Delay, a.ExpiresAt) > AttributeMsMax:
		return CodeInvalidRequest.Errorf(
			"the delivery time (%d), delay (%d) and expiry time (%d) must each be between 0 and %d milliseconds",
			a.DeliverAt, a.Delay, a.ExpiresAt, int64(AttributeMsMax))
	}
	return nil
}

// AttributesOf parses a record's headers. If a name repeats, the last value wins. The ID aliases
// the header's value. On error, no attribute is set.
func AttributesOf(headers []Header) (Attributes, error) {
	var a Attributes
	for i := range headers {
		var err error
		switch h := &headers[i]; string(h.Key) {
		case HeaderID:
			a.ID = h.Value
		case HeaderDeliverAt:
			a.DeliverAt, err = h.number(AttributeMsMax)
		case HeaderDelay:
			a.Delay, err = h.number(AttributeMsMax)
		case HeaderExpiresAt:
			a.ExpiresAt, err = h.number(AttributeMsMax)
		case HeaderPriority:
			var priority int64
			priority, err = h.number(PriorityMax)
			a.Priority = uint8(priority)
		}
		if err != nil {
			return Attributes{}, err
		}
	}
	if err := a.Validate(); err != nil {
		return Attributes{}, err
	}
	return a, nil
}

func (h *Header) number(most int64) (n int64, err error) {
	good := len(h.Value) > 0
	for i := 0; good && i < len(h.Value); i++ {
		digit := h.Value[i] - '0'
		n = n*10 + int64(digit)
		good = digit <= 9 && n <= most
	}
	if !good {
		return 0, CodeInvalidRequest.Errorf("header %s is %.20q; it must be a decimal number from 0 to %d",
			string(h.Key), string(h.Value), most)
	}
	return n, nil
}

var (
	idKey      = []byte(HeaderID)
	numberKeys = [...][]byte{[]byte(HeaderDeliverAt), []byte(HeaderDelay), []byte(HeaderExpiresAt),
		[]byte(HeaderPriority)}
)

// AppendHeaders appends a header for each attribute that is set. Numbers are formatted by appending
// to text, which may be nil. It does not grow if it has AttributeTextBytesMax bytes of spare
// capacity.
func (a *Attributes) AppendHeaders(dst []Header, text []byte) []Header {
	if len(a.ID) > 0 {
		dst = append(dst, Header{Key: idKey, Value: a.ID})
	}
	for i, n := range [...]int64{a.DeliverAt, a.Delay, a.ExpiresAt, int64(a.Priority)} {
		if n != 0 {
			text = strconv.AppendInt(text[len(text):], n, 10)
			dst = append(dst, Header{Key: numberKeys[i], Value: text})
		}
	}
	return dst
}

// IsAttribute reports whether the named header carries an attribute.
func IsAttribute(name string) bool {
	switch name {
	case HeaderID, HeaderDeliverAt, HeaderDelay, HeaderExpiresAt, HeaderPriority:
		return true
	}
	return false
}
