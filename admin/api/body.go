package api

import (
	"bytes"
	"encoding/json"
	"errors"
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
	if denseCost(body) == 0 { // far below the limit
		return json.Unmarshal(body, into)
	}
	if hasOverlongList(body, into) {
		return errors.New("a list has too many items")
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

// listItemsMax is the maxItems of the lists whose items are large.
const listItemsMax = 1000

// hasOverlongList reports whether a body has more messages or jobs than its schema allows. Such a body has
// already failed validation, but huma still decodes it, which would take 400 bytes for each item.
func hasOverlongList(body []byte, into any) bool {
	switch into.(type) {
	case *NewMessages, *Outcomes:
		var lists struct{ Messages, Jobs []struct{} }
		return json.Unmarshal(body, &lists) == nil && max(len(lists.Messages), len(lists.Jobs)) > listItemsMax
	}
	return false
}

// A body with more objects or values than these is dense. Validating it takes many times its size, so
// dense bodies are charged by their contents, and decoded one at a time.
const (
	sparseObjectsMax = 2 << 10
	sparseValuesMax  = 16 << 10

	objectCost = 160
	valueCost  = 64
)

// denseCost estimates the memory for decoding a JSON body, and returns 0 if the body is not dense. It
// counts objects, arrays and values outside strings.
func denseCost(body []byte) int {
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
	if objects <= sparseObjectsMax && values <= sparseValuesMax {
		return 0
	}
	return min(objectCost*objects+valueCost*values, (objectCost+valueCost)*bodyTokensMax/2)
}
