package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Input formats of produce.
const (
	inputLines     = "lines"
	inputText      = "text"
	inputJSON      = "json"
	inputDocuments = "documents"
	inputCSV       = "csv"
)

var inputForms = []string{inputText, inputLines, inputJSON, inputDocuments, inputCSV}

// source reads messages from the input, one after the other.
type source interface {
	// next sets the message fields that the input provides and leaves the others unchanged. The
	// bytes are valid until the next call. It returns io.EOF at the end of the input.
	next(*pulsemq.Message) error
	// lines returns the first and last line, from 1, of the message that next returned most
	// recently. There are none before the first message.
	lines() (first, last int)
}

// lineBytesMax limits the input read for one message. It is far above a broker's limit.
const lineBytesMax = 64 << 20

// errNotUTF8 is returned for text in another encoding.
var errNotUTF8 = errors.New("the input is not valid UTF-8; convert it first, for example with iconv -f WINDOWS-1252 -t UTF-8")

var errTooLong = fmt.Errorf("the message that starts here is longer than %d bytes; check for an unclosed quote or bracket",
	lineBytesMax)

func inputError(line int, err error) error {
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		err = errNotUTF8
	}
	return fmt.Errorf("line %d: %w", line, err)
}

// inputMoment parses a message's timestamp. An invalid one is an input error, not a usage error.
func inputMoment(text string, now time.Time) (time.Time, error) {
	moment, err := operate.ParseTimestamp("timestamp", text, now)
	if err != nil {
		err = errors.New(err.Error())
	}
	return moment, err
}

// validText fails with encoding.ErrInvalidUTF8 at the first invalid byte. A parser would replace or keep it.
func validText(text io.Reader) io.Reader { return transform.NewReader(text, encoding.UTF8Validator) }

// lineCounter maps input offsets to line numbers. It also limits the bytes read for one message,
// because an unclosed quote would otherwise load the whole file into memory.
type lineCounter struct {
	in     io.Reader
	read   int64   // bytes so far
	until  int64   // offset limit for the current message
	ends   []int64 // offsets after the newlines that were read but not yet passed
	passed int     // newlines already passed
}

func newLineCounter(r io.Reader) *lineCounter { return &lineCounter{in: r, until: lineBytesMax} }

func (c *lineCounter) Read(p []byte) (int, error) {
	if c.read > c.until {
		return 0, errTooLong
	}
	n, err := c.in.Read(p)
	for from := 0; ; {
		at := bytes.IndexByte(p[from:n], '\n')
		if at < 0 {
			break
		}
		from += at + 1
		c.ends = append(c.ends, c.read+int64(from))
	}
	c.read += int64(n)
	return n, err
}

// line returns the line number of the byte at an offset. Offsets must not decrease between calls.
func (c *lineCounter) line(offset int64) int {
	for len(c.ends) > 0 && c.ends[0] <= offset {
		c.ends = c.ends[1:]
		c.passed++
	}
	c.until = max(c.until, offset+lineBytesMax)
	return c.passed + 1
}

// lineRead returns the number of the line being read, for use in read errors.
func (c *lineCounter) lineRead() int { return c.passed + len(c.ends) + 1 }

// peekLine returns the first line, or as much as fits in the buffer, without consuming it.
func peekLine(in *bufio.Reader) string {
	for {
		_, err := in.Peek(in.Buffered() + 1)
		head, _ := in.Peek(in.Buffered())
		line, _, whole := strings.Cut(string(head), "\n")
		if whole || err != nil {
			return line
		}
	}
}
