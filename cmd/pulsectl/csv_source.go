package main

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/encoding"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// csvDelimiters are the recognized column separators. Spreadsheets use a comma in locales that
// write 1.5, and a semicolon in those that write 1,5.
const csvDelimiters = ",;\t|"

// csvSource reads rows of comma-separated values, as RFC 4180 and spreadsheets write them.
type csvSource struct {
	flags   *produceFlags
	counter *lineCounter
	rows    *csv.Reader
	begun   int   // lines before the first row
	skipped int64 // bytes before the first row

	columns []csvColumn
	first   int
	last    int
	headers []pulsemq.Header
}

// csvColumn is the role of a column.
type csvColumn struct {
	role   csvRole
	header string
}

type csvRole uint8

const (
	csvHeader csvRole = iota
	csvKey
	csvValue
	csvTimestamp
	csvNameless // an unnamed column, as spreadsheets leave at the end of a row
)

// newCSVSource reads the first row, which names the columns.
func newCSVSource(f *produceFlags, in io.Reader) (*csvSource, error) {
	s := &csvSource{flags: f, counter: newLineCounter(&csvRowEnds{in: validText(in)})}
	buffer := bufio.NewReaderSize(s.counter, interruptibleBytes)
	delimiter := f.delimiter
	head := peekLine(buffer)
	if mark, is := strings.CutPrefix(strings.TrimSpace(head), "sep="); is && len(mark) == 1 {
		// Excel's sep= line
		if delimiter == 0 {
			delimiter = rune(mark[0])
		}
		line, _ := buffer.ReadString('\n')
		s.begun, s.skipped = 1, int64(len(line))
		head = peekLine(buffer)
	}
	if delimiter == 0 {
		var err error
		if delimiter, err = csvDelimiter(head); err != nil {
			return nil, inputError(s.begun+1, err)
		}
	}
	s.rows = csv.NewReader(buffer)
	s.rows.Comma, s.rows.ReuseRecord = delimiter, true
	s.rows.TrimLeadingSpace = csvSpaced(head, delimiter)
	names, err := s.row()
	if errors.Is(err, io.EOF) {
		return nil, errors.New("the input is empty; the first row must contain the column names")
	}
	if err != nil {
		return nil, err
	}
	return s, s.name(names)
}

// csvDelimiter detects the column separator in the header row.
func csvDelimiter(head string) (rune, error) {
	found := ""
	quoted := false
	for _, c := range head {
		quoted = quoted != (c == '"')
		if !quoted && strings.ContainsRune(csvDelimiters, c) && !strings.ContainsRune(found, c) {
			found += string(c)
		}
	}
	switch len(found) {
	case 0:
		return ',', nil // a single column
	case 1:
		return rune(found[0]), nil
	}
	return 0, fmt.Errorf("the header row contains several possible delimiters (%q); choose one with --delimiter",
		found)
}

// csvSpaced reports whether the header row has a space after each delimiter. In such a file, those
// spaces are not part of the cells. In any other, they are.
func csvSpaced(head string, delimiter rune) bool {
	spaced, quoted := false, false
	head = strings.TrimSpace(head)
	for i, c := range head {
		quoted = quoted != (c == '"')
		if rest, is := strings.CutPrefix(head[i:], string(delimiter)); is && !quoted && rest != "" {
			if spaced = rest[0] == ' '; !spaced {
				return false
			}
		}
	}
	return spaced && !unicode.IsSpace(delimiter) // trimming would swallow empty cells
}

// row returns the next row, which is valid until the next call.
func (s *csvSource) row() ([]string, error) {
	row, err := s.read()
	for errors.Is(err, csv.ErrFieldCount) && len(row) == 1 && strings.TrimSpace(row[0]) == "" ||
		err == nil && len(row) > 1 && strings.Join(row, "") == "" {
		row, err = s.read() // a blank row, as spreadsheets leave them
	}
	if err != nil {
		return nil, s.explain(err, row)
	}
	s.first, _ = s.rows.FieldPos(0)
	s.first += s.begun
	return row, nil
}

// read reads one row, which may be blank.
func (s *csvSource) read() ([]string, error) {
	row, err := s.rows.Read()
	if err == nil || errors.Is(err, csv.ErrFieldCount) {
		s.last = s.counter.line(s.skipped + s.rows.InputOffset() - 1)
	}
	return row, err
}

// explain adds a line to the error of a row. An unclosed quote is noticed only many lines later, so the
// error names the line where the row starts.
func (s *csvSource) explain(err error, row []string) error {
	fault, invalid := errors.AsType[*csv.ParseError](err)
	switch {
	case errors.Is(err, errTooLong):
		return inputError(s.last+1, err)
	case errors.Is(err, encoding.ErrInvalidUTF8):
		return inputError(s.counter.lineRead(), err)
	case !invalid:
		return err
	case errors.Is(err, csv.ErrFieldCount):
		err = fmt.Errorf("wrong number of columns: got %d, but the header row has %d", len(row), s.rows.FieldsPerRecord)
	case errors.Is(err, csv.ErrQuote):
		err = errors.New(`the row that starts here has an unclosed or stray quote; write a quote inside a quoted cell as ""`)
	default:
		err = fault.Err
	}
	return inputError(fault.StartLine+s.begun, err)
}

// name assigns each column a role based on its name.
func (s *csvSource) name(names []string) error {
	key, value := "key", "value"
	if s.flags.keyColumn != "" {
		key = s.flags.keyColumn
	}
	if s.flags.valueColumn != "" {
		value = s.flags.valueColumn
	}
	count := map[csvRole]int{}
	for _, name := range names {
		column := csvColumn{header: strings.TrimSpace(name)}
		switch {
		case column.header == "":
			column.role = csvNameless
		case strings.EqualFold(column.header, key):
			column.role = csvKey
		case strings.EqualFold(column.header, value):
			column.role = csvValue
		case strings.EqualFold(column.header, "timestamp"):
			column.role = csvTimestamp
		case strings.HasPrefix(column.header, pulsemq.HeaderPrefixReserved):
			return fmt.Errorf("column %q can't become a header, because the prefix %s is reserved; rename it",
				column.header, pulsemq.HeaderPrefixReserved)
		}
		if column.role != csvHeader && column.role != csvNameless && count[column.role] > 0 {
			return fmt.Errorf("two columns are named %q", column.header)
		}
		count[column.role]++
		s.columns = append(s.columns, column)
	}
	if count[csvValue] == 0 {
		return fmt.Errorf("no column is named %q; use --value-column to choose one of %q",
			value, names)
	}
	if count[csvKey] == 0 && s.flags.keyColumn != "" {
		return fmt.Errorf("--key-column %q: no such column; the columns are %q", key, names)
	}
	return nil
}

func (s *csvSource) lines() (first, last int) { return s.first, s.last }

// next converts a row to a message. An empty value cell gives an empty value, while an empty key,
// time or header cell is omitted.
func (s *csvSource) next(m *pulsemq.Message) error {
	row, err := s.row()
	if err != nil {
		return err
	}
	s.headers = append(s.headers[:0], s.flags.fixed...)
	for i, cell := range row {
		column := &s.columns[i]
		switch {
		case column.role == csvValue:
			m.Value = s.flags.value([]byte(cell))
		case cell == "":
		case column.role == csvKey && !s.flags.keyGiven:
			m.Key = []byte(cell)
		case column.role == csvTimestamp && !s.flags.timestampGiven:
			if m.Timestamp, err = inputMoment(strings.TrimSpace(cell), time.Now()); err != nil {
				return inputError(s.first, err)
			}
		case column.role == csvHeader:
			s.headers = append(s.headers, pulsemq.Header{Key: column.header, Value: []byte(cell)})
		case column.role == csvNameless:
			return inputError(s.first, fmt.Errorf("found %q in column %d, which has no name", cell,
				i+1))
		}
	}
	m.Headers = s.headers
	return nil
}
