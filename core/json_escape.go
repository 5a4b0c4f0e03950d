package core

import (
	"bytes"
	"fmt"
	"io"
)

// EscapeC1 escapes the control characters U+0080 to U+009F in valid JSON. encoding/json leaves them
// as they are, but terminals act on them: U+009B starts an escape sequence.
func EscapeC1(json []byte) []byte {
	const lead = 0xC2 // the first byte of these characters in UTF-8
	if bytes.IndexByte(json, lead) < 0 {
		return json
	}
	escaped := make([]byte, 0, len(json))
	for i := 0; i < len(json); i++ {
		if json[i] == lead && i+1 < len(json) && json[i+1] <= 0x9F {
			i++
			escaped = fmt.Appendf(escaped, `\u%04x`, json[i])
		} else {
			escaped = append(escaped, json[i])
		}
	}
	return escaped
}

// C1Escaper applies EscapeC1 to the output of a JSON encoder, which writes one whole value at a
// time.
type C1Escaper struct{ io.Writer }

func (e C1Escaper) Write(value []byte) (int, error) {
	_, err := e.Writer.Write(EscapeC1(value))
	return len(value), err
}
