package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// newTextSource makes each line of a text a message, as a text editor shows it.
func newTextSource(f *produceFlags, text io.Reader) *lineSource {
	return &lineSource{flags: f, in: &textLines{
		in:         newLineReader(text),
		separator:  []byte(f.keySeparator),
		keepBlanks: f.nullGiven && f.nullValue == "",
	}}
}

// textLines reads lines without their Unix or Windows line endings. It fails at a line that isn't text.
//
// Blank lines at the end of a text are dropped. An input that has only blank lines keeps them, because
// that is how a script sends an empty message.
type textLines struct {
	in         *lineReader
	separator  []byte // of key and value; it may be a control character
	keepBlanks bool   // a blank line means a null value, so none is dropped

	blanks  int    // blank lines that were read but not yet returned
	held    []byte // the line after them, or nil
	hasText bool   // a line that isn't blank has been read
	ended   bool
}

func (l *textLines) next() ([]byte, error) {
	for l.held == nil && !l.ended {
		if err := l.read(); err != nil {
			return nil, err
		}
	}
	switch {
	case l.held == nil && (l.hasText || l.blanks == 0):
		return nil, io.EOF
	case l.blanks > 0:
		l.blanks--
		return []byte{}, nil
	}
	line := l.held
	l.held = nil
	return line, nil
}

// read reads one line ahead.
func (l *textLines) read() error {
	line, err := l.in.next()
	if errors.Is(err, io.EOF) {
		l.ended = true
		return nil
	}
	if err != nil {
		return err
	}
	line = bytes.TrimSuffix(line, []byte{'\r'})
	if len(line) == 0 && !l.keepBlanks {
		l.blanks++
		return nil
	}
	before, after, _ := bytes.Cut(line, l.separator)
	if err := firstError(checkText(before), checkText(after)); err != nil {
		return fmt.Errorf("line %d: %w; to send the exact bytes, use --input lines", l.in.line(), err)
	}
	l.held, l.hasText = line, true
	return nil
}

func (l *textLines) line() int {
	if l.held != nil {
		return l.in.line() - l.blanks - 1
	}
	return l.in.line() - l.blanks
}

// textControls are the control characters that occur in text, such as a terminal's logs.
const textControls = "\a\b\t\v\f\x1b"

// checkText rejects binary data, which reading it as text could change.
func checkText(line []byte) error {
	if !utf8.Valid(line) {
		return errNotUTF8
	}
	if bytes.HasPrefix(line, []byte("\ufeff")) {
		return errors.New("the input has a second byte order mark; if it joins several files, send them one at a time")
	}
	for _, c := range line {
		switch {
		case c >= ' ', strings.IndexByte(textControls, c) >= 0:
		case c == 0:
			return errors.New("the input is binary or not UTF-8, because it has a zero byte; if it is UTF-16 without a byte order mark, " +
				"convert it first, for example with iconv -f UTF-16LE -t UTF-8")
		case c == '\r':
			return errors.New(`a carriage return is not followed by a newline; if it ends a line, convert the input with tr '\r' '\n'`)
		default:
			return fmt.Errorf("the input is binary or not UTF-8, because it has the control character 0x%02x", c)
		}
	}
	return nil
}
