package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"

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

func (l *lineReader) line() int { return l.number }

// lineSource makes each line a message.
type lineSource struct {
	flags *produceFlags
	in    interface {
		next() ([]byte, error)
		line() int // the number of the line that next returned last
	}
}

// newLineSource makes each line a message, exactly as it is.
func newLineSource(f *produceFlags, in io.Reader) *lineSource {
	return &lineSource{flags: f, in: newLineReader(in)}
}

func (s *lineSource) next(m *pulsemq.Message) error {
	line, err := s.in.next()
	if err != nil {
		return err
	}
	if err := s.flags.fill(m, line); err != nil {
		return inputError(s.in.line(), err)
	}
	return nil
}

func (s *lineSource) lines() (first, last int) { return s.in.line(), s.in.line() }
