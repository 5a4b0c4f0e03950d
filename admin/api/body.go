package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"github.com/danielgtaylor/huma/v2"

	"github.com/pulsemq/pulsemq/core"
)

// bodyTokensMax limits the JSON tokens in a body. A body is fully decoded before validation, and
// bodyBytesMax bytes of empty objects would take hundreds of megabytes.
const bodyTokensMax = 100_000

var boundedJSON = huma.Format{Marshal: marshalEscaped, Unmarshal: unmarshalBounded}

func marshalEscaped(w io.Writer, v any) error {
	return huma.DefaultJSONFormat.Marshal(core.C1Escaper{Writer: w}, v)
}

func unmarshalBounded(body []byte, into any) error {
	if !isDense(body) { // far below the limit
		return json.Unmarshal(body, into)
	}
	tokens := json.NewDecoder(bytes.NewReader(body))
	tokens.UseNumber() // a number out of range must not end the count
	for range bodyTokensMax + 1 {
		if _, err := tokens.Token(); err != nil { // EOF, or input that Unmarshal also rejects
			return json.Unmarshal(body, into)
		}
	}
	return fmt.Errorf("the body has more than %d JSON tokens: split it into several requests",
		bodyTokensMax)
}

// A body with more objects or values than these is dense. Validating it takes up to 400 times its
// size for a moment, so dense bodies are decoded one at a time.
const (
	sparseObjectsMax = 2 << 10
	sparseValuesMax  = 16 << 10
)

// isDense reports whether a JSON body is dense. It counts objects, arrays and values outside
// strings.
func isDense(body []byte) bool {
	objects, values, quoted := 0, 0, false
	for i := 0; i < len(body); i++ {
		switch c := body[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\':
			i++
		case quoted:
		case c == '{' || c == '[':
			objects++
		case c == ',':
			values++
		}
	}
	return objects > sparseObjectsMax || values > sparseValuesMax
}
