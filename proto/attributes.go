package proto

import "strconv"

// The headers that hold the attributes of a message. Numbers are decimal text. A broker acts on
// them only in a batch that says it has some: Batch.HasAttributes.
const (
	HeaderID        = "mq-id"
	HeaderDeliverAt = "mq-deliver-at"
	HeaderDelay     = "mq-delay"
	HeaderExpiresAt = "mq-expires-at"
	HeaderPriority  = "mq-priority"
)

const (
	// FeatureAttributes is in the HELLO of a broker that knows attributes.
	FeatureAttributes = "attributes"

	// IDBytesMax bounds the id of a message.
	IDBytesMax = 255
	// PriorityMax is the highest priority.
	PriorityMax = 3
	// AttributeMsMax bounds times and delays, so that nanoseconds fit 63 bits: the year 2255.
	AttributeMsMax = 9_000_000_000_000
	// AttributeTextBytesMax is more than the numbers of one message take as text.
	AttributeTextBytesMax = 48
)

// Attributes are what a broker acts on of a message. A field that is zero is not set.
type Attributes struct {
	ID        []byte
	DeliverAt int64 // Unix milliseconds before which nobody gets it
	Delay     int64 // the same, in milliseconds from its arrival at the broker
	ExpiresAt int64 // Unix milliseconds from which on nobody gets it
	Priority  uint8 // higher goes first
}

// Scheduled says whether the message is to wait.
func (a *Attributes) Scheduled() bool { return a.DeliverAt != 0 || a.Delay != 0 }

// Expired says whether the message has expired at a time in Unix milliseconds.
func (a *Attributes) Expired(now int64) bool { return a.ExpiresAt != 0 && a.ExpiresAt <= now }

// Validate refuses what no broker takes.
func (a *Attributes) Validate() error {
	switch {
	case len(a.ID) > IDBytesMax:
		return CodeInvalidRequest.Errorf("an id of %d bytes: at most %d are allowed", len(a.ID),
			IDBytesMax)
	case a.Priority > PriorityMax:
		return CodeInvalidRequest.Errorf("priority %d: 0 to %d are allowed", a.Priority,
			PriorityMax)
	case a.DeliverAt != 0 && a.Delay != 0:
		return CodeInvalidRequest.Errorf("both a time of delivery and a delay: give one")
	case min(a.DeliverAt, a.Delay, a.ExpiresAt) < 0,
		max(a.DeliverAt, a.Delay, a.ExpiresAt) > AttributeMsMax:
		return CodeInvalidRequest.Errorf(
			"delivery at %d, delay %d, expiry at %d: 0 to %d milliseconds are allowed",
			a.DeliverAt, a.Delay, a.ExpiresAt, int64(AttributeMsMax))
	}
	return nil
}

// AttributesOf reads the headers of a record; of several with one name the last counts. The id is
// a slice of them. With an error no attribute is set.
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
		return 0, CodeInvalidRequest.Errorf("header %s is %.20q: allowed are 0 to %d in digits",
			string(h.Key), string(h.Value), most)
	}
	return n, nil
}

var (
	idKey      = []byte(HeaderID)
	numberKeys = [...][]byte{[]byte(HeaderDeliverAt), []byte(HeaderDelay), []byte(HeaderExpiresAt),
		[]byte(HeaderPriority)}
)

// AppendHeaders appends a header for each attribute that is set. Numbers are written behind text,
// which may be nil; with room for AttributeTextBytesMax it does not grow.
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

// IsAttribute says whether a header of this name holds an attribute.
func IsAttribute(name string) bool {
	switch name {
	case HeaderID, HeaderDeliverAt, HeaderDelay, HeaderExpiresAt, HeaderPriority:
		return true
	}
	return false
}
