package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core/textfile"
	"github.com/pulsemq/pulsemq/proto"
)

// sentWaitingMax bounds the messages whose results have not been printed yet.
const sentWaitingMax = 1 << 16

// produceFlags are the flags of produce.
type produceFlags struct {
	topic        string
	file         string
	input        string
	key          string
	keySeparator string
	keyColumn    string
	valueColumn  string
	delimiter    rune // 0: detect from the first row
	nullValue    string
	partition    uint32
	headers      []string
	timestamp    string
	compression  string
	attributes   attributeFlags

	fixed []pulsemq.Header // parsed headers

	keyGiven, separatorGiven, nullGiven, partitionGiven, timestampGiven bool
}

func newProduce(s *session) *cobra.Command {
	var f produceFlags
	var delimiter string
	cmd := &cobra.Command{
		Use:   "produce TOPIC",
		Short: "Send messages from standard input or a file",
		Long: `Sends each line of standard input (or --file) as one message, and waits until all are
stored. The newline is not part of the message. An empty line becomes a message with an
empty value.

--input selects the input format:
  text       lines of text (the default), in UTF-8 or in UTF-16 with a byte order mark;
             drops that mark, Windows line endings and blank lines after the last text,
             and rejects binary data
  lines      the exact bytes of each line, for binary data
  json       messages in the format of consume -o json, as a sequence or an array; keeps
             keys, values, headers, timestamps, priorities and expiration times, and
             sends non-string values as JSON
  documents  arbitrary JSON; each document or array element becomes a message value
  csv        CSV with a header row; the columns key, value and timestamp fill those fields,
             and the others become headers; an empty cell means no key or no header

Messages with the same key go to the same partition. Messages without a key are spread
across the partitions. -k, -p and --timestamp apply to every message and override the
input.

With -o json, one result is printed per acknowledged message, in input order, including
the durability level that it reached. A failed message prints no result. The command
then stops reading and reports the failure on standard error. If other messages were
stored, the error lists the lines that were not.

` + momentHelp,
		Example: `  echo hello | pulsectl produce orders
  printf 'k1:v1\nk2:v2\n' | pulsectl produce orders --key-separator :
  pulsectl produce orders -k customer-7 -H trace=abc -H trace=def --file messages.txt
  pulsectl produce orders --compression zstd -o json < messages.txt
  pulsectl consume orders -o json | pulsectl produce copy --input json
  pulsectl produce orders --file orders.csv --input csv --key-column customer --value-column amount`,
		Args:              oneArgument("TOPIC"),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.topic = args[0]
			changed := cmd.Flags().Changed
			for _, name := range []string{"file", "id", "at"} {
				if changed(name) && cmd.Flag(name).Value.String() == "" { // likely an unset shell variable
					return usagef("--%s must not be empty", name)
				}
			}
			if f.file == "-" {
				f.file = ""
			}
			f.keyGiven, f.separatorGiven, f.nullGiven = changed("key"), changed("key-separator"),
				changed("null-value")
			f.partitionGiven, f.timestampGiven = changed("partition"), changed("timestamp")
			if changed("delimiter") {
				characters := []rune(strings.ReplaceAll(delimiter, `\t`, "\t"))
				if len(characters) != 1 || strings.ContainsRune("\"\r\n\x00", characters[0]) {
					return usagef(`--delimiter %q: must be a single character (\t for a tab)`, delimiter)
				}
				f.delimiter = characters[0]
			}
			return s.produce(cmd.Context(), &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.file, "file", "", "read messages from this `FILE` (omit it or use - for standard input)")
	flags.StringVar(&f.input, "input", inputText,
		"input format: "+strings.Join(inputForms, ", "))
	flags.StringVarP(&f.key, "key", "k", "", "key for every message")
	flags.StringVar(&f.keySeparator, "key-separator", "",
		"text that separates the key from the value in each line")
	flags.StringVar(&f.keyColumn, "key-column", "",
		"`NAME` of the CSV column that contains the keys (default: key, if present)")
	flags.StringVar(&f.valueColumn, "value-column", "",
		"`NAME` of the CSV column that contains the values (default: value)")
	flags.StringVar(&delimiter, "delimiter", "",
		`CSV delimiter, \t for a tab (default: detected from the header row, one of , ; \t |)`)
	flags.StringVar(&f.nullValue, "null-value", "",
		"text that stands for a null value (in a compacted topic, a null value deletes the key)")
	flags.Uint32VarP(&f.partition, "partition", "p", 0,
		"partition for every message (default: chosen by key, or spread evenly)")
	flags.StringArrayVarP(&f.headers, "header", "H", nil,
		"header for every message, as NAME=VALUE (repeatable, even with the same name)")
	flags.StringVar(&f.timestamp, "timestamp", "",
		"timestamp for every message, as a `TIME` (default: now)")
	flags.StringVar(&f.compression, "compression", "none", "compression codec: none, gzip, snappy, lz4 or zstd")
	f.attributes.declare(flags)
	_ = cmd.RegisterFlagCompletionFunc("compression",
		cobra.FixedCompletions([]string{"none", "gzip", "snappy", "lz4", "zstd"},
			cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("input",
		cobra.FixedCompletions(inputForms, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// template returns the base message that the input fills in.
func (f *produceFlags) template() (pulsemq.Message, error) {
	m := pulsemq.Message{Topic: f.topic}
	if f.keyGiven {
		m.Key = []byte(f.key)
	}
	if f.keyGiven && f.separatorGiven {
		return m, usagef("--key and --key-separator cannot be used together")
	}
	if f.separatorGiven && f.keySeparator == "" {
		return m, usagef("--key-separator must not be empty")
	}
	if f.separatorGiven && f.input != inputLines && f.input != inputText {
		return m, usagef("--key-separator works only with --input lines or text, not with --input %s",
			f.input)
	}
	if f.input != inputCSV && (f.keyColumn != "" || f.valueColumn != "" || f.delimiter != 0) {
		return m, usagef("--key-column, --value-column and --delimiter require --input csv")
	}
	if f.partitionGiven {
		m.Partition = pulsemq.PartitionNumber(f.partition)
	}
	if f.timestampGiven {
		var err error
		if m.Timestamp, err = operate.ParseTimestamp("--timestamp", f.timestamp,
			time.Now()); err != nil {
			return m, err
		}
	}
	for _, text := range f.headers {
		name, value, err := splitPair("--header", text)
		if err != nil {
			return m, err
		}
		if proto.IsAttribute(name) {
			return m, usagef("--header %s: this header is reserved; use --id, --at, --delay, --ttl or --priority", name)
		}
		f.fixed = append(f.fixed, pulsemq.Header{Key: name, Value: []byte(value)})
	}
	m.Headers = f.fixed
	err := f.attributes.apply(&m)
	return m, err
}

// fill puts a line into the message.
func (f *produceFlags) fill(m *pulsemq.Message, line []byte) error {
	if f.separatorGiven {
		key, value, found := bytes.Cut(line, []byte(f.keySeparator))
		if !found {
			return fmt.Errorf("the key separator %q is missing", f.keySeparator)
		}
		m.Key, line = key, value
		if key == nil { // an empty key is not a null one
			m.Key = []byte{}
		}
	}
	if line == nil {
		line = []byte{}
	}
	m.Value = f.value(line)
	return nil
}

// value returns nil if the text equals --null-value.
func (f *produceFlags) value(value []byte) []byte {
	if f.nullGiven && value != nil && string(value) == f.nullValue {
		return nil
	}
	return value
}

// open returns the input, and its size if known.
func (s *session) open(f *produceFlags) (in io.ReadCloser, size int64, err error) {
	var stream any = s.in
	if f.file == "" {
		in = io.NopCloser(s.in)
	} else if in, err = os.Open(f.file); err != nil {
		return nil, 0, err
	} else {
		stream = in
	}
	if file, is := stream.(*os.File); is {
		info, err := file.Stat()
		if err == nil && info.IsDir() {
			return nil, 0, fmt.Errorf("%s is a directory", file.Name())
		}
		if err == nil && info.Mode().IsRegular() {
			size = info.Size()
		}
	}
	return in, size, nil
}

// source reads the input in the format that --input names.
func (f *produceFlags) source(in io.Reader, typed bool) (source, error) {
	if f.input == inputLines {
		return newLineSource(f, in), nil
	}
	// A terminal has no byte order mark, and waiting for its three bytes would delay a short first line.
	if !typed {
		in = textfile.NewReader(in)
	}
	switch f.input {
	case inputJSON, inputDocuments:
		return newJSONSource(f, in, f.input == inputDocuments), nil
	case inputCSV:
		return newCSVSource(f, in)
	}
	return newTextSource(f, in), nil
}

func (s *session) produce(ctx context.Context, f *produceFlags) error {
	message, err := f.template()
	if err != nil {
		return err
	}
	if !slices.Contains(inputForms, f.input) {
		return usagef("--input %q: must be one of %s", f.input, strings.Join(inputForms, ", "))
	}
	codec, err := pulsemq.ParseCompression(f.compression)
	if err != nil {
		return usagef("--compression %q: must be none, gzip, snappy, lz4 or zstd",
			f.compression)
	}
	file, size, err := s.open(f)
	if err != nil {
		return err
	}
	defer file.Close()
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := s.checkPriority(ctx, client.Admin(), &message); err != nil {
		return err
	}
	producer, err := client.NewProducer(pulsemq.ProducerCompression(codec))
	if err != nil {
		return err
	}
	typed := f.file == "" && isTerminal(s.in)
	if typed {
		fmt.Fprintln(s.err, "pulsectl: type one message per line, and press Ctrl-D to finish")
	}
	results := newReceipts(s)
	in := &countedReader{in: newInterruptible(ctx, file)}
	stop := func() {}
	if !typed {
		stop = s.progress(func() string { return results.progress(in.read.Load(), size) })
	}
	defer s.reportStalls(producer, results)()
	source, sendErr := f.source(in, typed)
	if sendErr == nil {
		sendErr = s.send(ctx, producer, source, &message, &f.attributes, results)
	}
	if typed && errors.Is(sendErr, context.Canceled) {
		sendErr = nil // Ctrl-C ends it as well
	}
	s.settle(producer, results)
	stop()
	return results.finish(sendErr)
}

// send sends messages until the input ends, the input is invalid, or a message fails.
func (s *session) send(ctx context.Context, producer *pulsemq.Producer, source source,
	template *pulsemq.Message, attributes *attributeFlags, results *receipts) error {
	values, isJSON := source.(*jsonSource)
	results.inArray = isJSON && values.arrays
	for sent := 0; !results.failed(); sent++ {
		m := *template
		err := source.next(&m)
		if errors.Is(err, io.EOF) {
			results.ended = true
			return nil
		}
		if err != nil {
			return err
		}
		first, last := source.lines()
		if err := attributes.identify(&m, sent); err != nil {
			return inputError(first, err)
		}
		if results.inArray {
			first, last = sent+1, sent+1
		}
		receipt := results.expect(first, last)
		receipt.hasID = m.ID != ""
		if err := producer.SendAsync(ctx, &m, receipt.done); err != nil {
			receipt.reject(err) // it is reported with its line
			return nil
		}
	}
	return nil
}

// failedTimeout is how long to wait for remaining results after a message has failed.
const failedTimeout = 3 * time.Second

// settle waits for every message's result, as long as some result arrives within each --timeout.
// The remaining messages are abandoned.
func (s *session) settle(producer *pulsemq.Producer, results *receipts) {
	for {
		timeout := s.timeout
		if results.failed() {
			timeout = min(timeout, failedTimeout)
		}
		_, before := producer.Buffered()
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		err := producer.Flush(ctx)
		cancel()
		if _, left := producer.Buffered(); err == nil || left >= before {
			_ = producer.Close(ctx) // each abandoned message reports its own error
			return
		}
	}
}
