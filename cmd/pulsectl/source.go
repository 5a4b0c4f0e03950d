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

// Forms of produce's input.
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
	// next fills in what the input says of a message; the rest stays. Its bytes are valid until the
	// next call. io.EOF says that there are no more.
	next(*pulsemq.Message) error
	// lines are the first and the last line of the message that next returned last, from 1; none
	// before the first.
	lines() (first, last int)
}

// lineBytesMax bounds what is read for one message, far above what a broker takes.
const lineBytesMax = 64 << 20

// errNotUTF8 is what a text of another encoding ends with.
var errNotUTF8 = errors.New("the input is not valid UTF-8; convert it first, for example with iconv -f WINDOWS-1252 -t UTF-8")

func inputError(line int, err error) error {
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		err = errNotUTF8
	}
	return fmt.Errorf("line %d: %w", line, err)
}

// inputMoment reads the time of a message. A wrong one is no wrong call.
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

// utf16Order says whether a text begins as UTF-16 does: with a byte order mark, or with two letters
// beside zero bytes.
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

// newTextReader reads a text file as UTF-8 without a byte order mark, with newlines. Bytes that are
// no text end it with encoding.ErrInvalidUTF8: replacing them would store something else than was
// given.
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

// returnsLook is how far the line ends of a text are looked at.
const returnsLook = 64 << 10

// onlyReturns says whether lines end with a carriage return alone, as spreadsheets on a Macintosh
// save them.
func onlyReturns(text []byte) bool {
	at := bytes.IndexByte(text, '\r')
	return at >= 0 && at < len(text)-1 && bytes.IndexByte(text, '\n') < 0
}

// returnsReader makes carriage returns newlines.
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
	// an error comes again when it is read; more is not waited for, since it may be typed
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

// lineCounter tells in which line a place of the input is, and bounds what is read for one message:
// a quote that is never closed would otherwise take the whole file into memory.
type lineCounter struct {
	in     io.Reader
	read   int64   // bytes so far
	until  int64   // how far the message at hand may go
	ends   []int64 // offsets behind the newlines that were read and not passed
	passed int     // newlines before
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

// line is the number of the line with the byte at an offset, which is no less than at the call
// before.
func (c *lineCounter) line(offset int64) int {
	for len(c.ends) > 0 && c.ends[0] <= offset {
		c.ends = c.ends[1:]
		c.passed++
	}
	c.until = max(c.until, offset+lineBytesMax)
	return c.passed + 1
}

// lineRead is the number of the line that is being read: where an error of the reading stands.
func (c *lineCounter) lineRead() int { return c.passed + len(c.ends) + 1 }

// peekLine is the first line of an input, or as much of it as fits the buffer. It is not consumed.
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
