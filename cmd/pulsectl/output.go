package main

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"github.com/pulsemq/pulsemq/core"
)

// Output formats.
const (
	outputTable = "table"
	outputJSON  = "json"
)

// outputBufferBytes is the size of the output buffer.
const outputBufferBytes = 64 << 10

// table prints rows in aligned columns. It escapes every cell, because clients choose many of the
// values: names, keys and failure reasons.
func (s *session) table(header []string, rows [][]string) error {
	w := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	for _, row := range slices.Concat([][]string{header}, rows) {
		cells := make([]string, len(row))
		for i, text := range row {
			cells[i] = printable(text)
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	return w.Flush()
}

// printable replaces control characters and invalid UTF-8 with Go escape sequences, so that text
// cannot send commands to a terminal or forge a line of output.
func printable(text string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		char := text[:size]
		if !strconv.IsGraphic(r) || !utf8.ValidString(char) {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		b.WriteString(char)
		text = text[size:]
	}
	return b.String()
}

// jsonLines prints one JSON object per line, without escaping HTML characters.
type jsonLines struct {
	buffer  *bufio.Writer
	encoder *json.Encoder
}

func newJSONLines(w io.Writer) *jsonLines {
	buffer := bufio.NewWriterSize(w, outputBufferBytes)
	encoder := json.NewEncoder(core.C1Escaper{Writer: buffer})
	encoder.SetEscapeHTML(false)
	return &jsonLines{buffer, encoder}
}

func (j *jsonLines) print(v any) error { return j.encoder.Encode(v) }
func (j *jsonLines) flush() error      { return j.buffer.Flush() }

// printJSON prints each value as a line.
func printJSON[T any](s *session, values ...T) error {
	lines := newJSONLines(s.out)
	for _, v := range values {
		if err := lines.print(v); err != nil {
			return err
		}
	}
	return lines.flush()
}

// appendJSONBytes appends a bytes field to an open JSON object: NAME as a string for valid UTF-8,
// NAME_base64 otherwise, and null for nil.
func appendJSONBytes(b []byte, name string, value []byte) []byte {
	suffix := ""
	if value != nil && !utf8.Valid(value) {
		suffix = "_base64"
	}
	b = append(b, '"')
	b = append(b, name...)
	b = append(b, suffix...)
	b = append(b, '"', ':')
	switch {
	case value == nil:
		return append(b, "null"...)
	case suffix != "":
		b = append(b, '"')
		b = base64.StdEncoding.AppendEncode(b, value)
		return append(b, '"')
	}
	return appendJSONText(b, value)
}

// appendJSONText appends UTF-8 text as a JSON string. Most text needs no escapes
// and is copied as it is.
func appendJSONText[T string | []byte](b []byte, text T) []byte {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c == '"' || c == '\\' || c >= utf8.RuneSelf {
			escaped, err := json.Marshal(string(text))
			core.Assert(err == nil, "a string has a JSON encoding")
			return append(b, core.EscapeC1(escaped)...)
		}
	}
	b = append(b, '"')
	b = append(b, text...)
	return append(b, '"')
}
