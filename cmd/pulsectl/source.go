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
	"golang.org/x/text/encoding/unicode"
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

var inputForms = []string{inputLines, inputText, inputJSON, inputDocuments, inputCSV}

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

func inputError(line int, err error) error {
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		err = errNotUTF8
	}
	return fmt.Errorf("line %d: %w", line, err)
}

// inputMoment parses a message's timestamp. An invalid one is an input error, not a usage error.
func inputMoment(text string, now time.Time) (time.Time, error) {
	moment, err := operate.ParseMoment("timestamp", text, now)
	if err != nil {
		err = errors.New(err.Error())
	}
	return moment, err
}

// Byte order marks.
const (
	markUTF8    = "\xef\xbb\xbf"
	markUTF16LE = "\xff\xfe"
	markUTF16BE = "\xfe\xff"
)

// utf16Order detects UTF-16 from a byte order mark, or from two letters paired with zero bytes.
func utf16Order(head []byte) (order unicode.Endianness, is bool) {
	switch {
	case bytes.HasPrefix(head, []byte(markUTF16LE)):
		return unicode.LittleEndian, true
	case bytes.HasPrefix(head, []byte(markUTF16BE)):
		return unicode.BigEndian, true
	case len(head) < 4:
		return unicode.BigEndian, false
	case head[0] != 0 && head[1] == 0 && head[2] != 0 && head[3] == 0:
		return unicode.LittleEndian, true
	}
	return unicode.BigEndian, head[0] == 0 && head[1] != 0 && head[2] == 0 && head[3] != 0
}

// newTextReader reads a text file as UTF-8, without a byte order mark and with newline endings.
// Invalid bytes fail with encoding.ErrInvalidUTF8, because replacing them would alter the data.
func newTextReader(r io.Reader) io.Reader {
	text := bufio.NewReaderSize(newUTF8Reader(r), returnsLook)
	_, _ = text.Peek(1)
	head, _ := text.Peek(text.Buffered())
	if onlyReturns(head) {
		if head, _ = text.Peek(returnsLook); onlyReturns(head) {
			return returnsReader{text}
		}
	}
	return text
}

// returnsLook is how much of the input is examined to detect line endings.
const returnsLook = 64 << 10

// onlyReturns reports whether lines end with a bare carriage return, as in Mac spreadsheet exports.
func onlyReturns(text []byte) bool {
	at := bytes.IndexByte(text, '\r')
	return at >= 0 && at < len(text)-1 && bytes.IndexByte(text, '\n') < 0
}

// returnsReader converts carriage returns to newlines.
type returnsReader struct{ in io.Reader }

func (r returnsReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	for i, c := range p[:n] {
		if c == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

func newUTF8Reader(r io.Reader) io.Reader {
	in := bufio.NewReader(r)
	// The next read returns any error again. Don't wait for more input, which may be interactive.
	_, _ = in.Peek(1)
	head, _ := in.Peek(min(4, in.Buffered()))
	if order, is := utf16Order(head); is {
		return transform.NewReader(in, unicode.UTF16(order, unicode.UseBOM).NewDecoder())
	}
	if bytes.HasPrefix(head, []byte(markUTF8)) {
		_, _ = in.Discard(len(markUTF8))
	}
	return transform.NewReader(in, encoding.UTF8Validator)
}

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
		return 0, fmt.Errorf("the message that starts here is longer than %d bytes; check for an unclosed quote or bracket",
			lineBytesMax)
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
