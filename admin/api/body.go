package api

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/danielgtaylor/huma/v2"
)

// bodyTokensMax bounds the names, values and brackets of a body. It is decoded whole before it is
// validated, and bodyBytesMax of empty objects would take hundreds of megabytes.
const bodyTokensMax = 100_000

var boundedJSON = huma.Format{Marshal: huma.DefaultJSONFormat.Marshal, Unmarshal: unmarshalBounded}

func unmarshalBounded(body []byte, into any) error {
	tokens := json.NewDecoder(bytes.NewReader(body))
	tokens.UseNumber() // a number out of range must not end the count
	for range bodyTokensMax + 1 {
		if _, err := tokens.Token(); err != nil { // the end, or what Unmarshal refuses too
			return json.Unmarshal(body, into)
		}
	}
	return fmt.Errorf("the body has more than %d JSON tokens: split it into several requests",
		bodyTokensMax)
}
