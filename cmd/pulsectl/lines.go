package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// lineReader reads lines of arbitrary bytes. A line ends at a newline or at the end of the input.
type lineReader struct {
	in     *bufio.Reader
	long   []byte // gathers a line that is larger than the reader's buffer
	number int    // of the line returned last, from 1
}

func newLineReader(r io.Reader) *lineReader {
	return &lineReader{in: bufio.NewReaderSize(r, 1<<20)}
}

// next returns a line without its newline, valid until the next call; io.EOF
// when there is none.
func (l *lineReader) next() ([]byte, error) {
	l.long = l.long[:0]
	for {
		part, err := l.in.ReadSlice('\n')
		if err == nil && len(l.long) == 0 {
			l.number++
			return part[:len(part)-1], nil
		}
		l.long = append(l.long, part...)
		switch {
		case err == nil:
			l.number++
			return l.long[:len(l.long)-1], nil
		case errors.Is(err, bufio.ErrBufferFull):
			if len(l.long) > lineBytesMax {
				return nil, fmt.Errorf("line %d is longer than %d bytes", l.number+1, lineBytesMax)
			}
		case errors.Is(err, io.EOF) && len(l.long) > 0:
			l.number++
			return l.long, nil
		default:
			return nil, err
		}
	}
}

// textLines reads the lines of a text file. It drops the carriage returns of Windows line endings
// and any trailing blank lines.
type textLines struct {
	*lineReader
	blank int    // pending blank lines, which become messages if another line follows
	held  []byte // the line after the blank ones, or nil
}

func (l *textLines) next() ([]byte, error) {
	for l.held == nil {
		line, err := l.lineReader.next()
		if err != nil {
			return nil, err
		}
		line = bytes.TrimSuffix(line, []byte{'\r'})
		if len(line) == 0 {
			l.blank++
			continue
		}
		l.held = line
	}
	if l.blank > 0 {
		l.blank--
		return []byte{}, nil
	}
	line := l.held
	l.held = nil
	return line, nil
}

func (l *textLines) line() int { return l.number - l.blank - min(1, len(l.held)) }

// lineSource makes each line a message.
type lineSource struct {
	flags *produceFlags
	read  func() ([]byte, error)
	line  func() int
	hint  func(string) // warns once that exact bytes may be unintended; nil for text

	blankLast bool // the line before this one was blank, and not the first
}

// newLineSource makes each line a message, exactly as it is.
func newLineSource(f *produceFlags, in io.Reader, hint func(string)) *lineSource {
	lines := newLineReader(in)
	return &lineSource{flags: f, read: lines.next, line: func() int { return lines.number },
		hint: hint}
}

// newTextSource makes each line a message, as a text editor shows it.
func newTextSource(f *produceFlags, in io.Reader) *lineSource {
	lines := &textLines{lineReader: newLineReader(newTextReader(in))}
	return &lineSource{flags: f, read: lines.next, line: lines.line}
}

func (s *lineSource) next(m *pulsemq.Message) error {
	line, err := s.read()
	if errors.Is(err, io.EOF) {
		if s.hint != nil && s.blankLast {
			s.hint("the last line is blank and was sent as an empty message")
		}
		return io.EOF
	}
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		return inputError(s.line()+1, err)
	}
	if err != nil {
		return err
	}
	if s.hint != nil {
		s.look(line)
	}
	if err := s.flags.fill(m, line); err != nil {
		return fmt.Errorf("line %d: %w", s.line(), err)
	}
	return nil
}

func (s *lineSource) lines() (first, last int) { return s.line(), s.line() }

// look detects text file artifacts, such as carriage returns, that ended up in the messages.
func (s *lineSource) look(line []byte) {
	first := s.line() == 1
	_, wide := utf16Order(line)
	marked, returns := bytes.HasPrefix(line, []byte(markUTF8)), bytes.HasSuffix(line, []byte{'\r'})
	switch {
	case first && wide:
		s.hint("the input looks like UTF-16 and was sent without conversion")
	case first && marked && returns:
		s.hint("the input has a byte order mark and Windows line endings, which were included in the messages")
	case first && marked:
		s.hint("the input starts with a byte order mark, which was included in the first message")
	case returns:
		s.hint(fmt.Sprintf("line %d ends with a carriage return (a Windows line ending), which was included in the message",
			s.line()))
	}
	s.blankLast = len(line) == 0 && !first
}
