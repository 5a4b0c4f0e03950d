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
	delimiter    rune // 0: found in the first row
	nullValue    string
	partition    uint32
	headers      []string
	timestamp    string
	compression  string
	attributes   attributeFlags

	fixed []pulsemq.Header // headers, read

	keyGiven, separatorGiven, nullGiven, partitionGiven, timestampGiven bool
}

func newProduce(s *session) *cobra.Command {
	var f produceFlags
	var delimiter string
	cmd := &cobra.Command{
		Use:   "produce TOPIC",
		Short: "Send each line of standard input or a file as a message",
		Long: `Sends each line of standard input, or of --file, as one message and waits until all are stored.
A line is any bytes up to a newline, which is not part of the message; an empty line is a
message with an empty value.

--input says what the messages are, if not exactly the bytes of the lines:
  text       lines as an editor shows them: without a byte order mark, carriage returns before
             newlines and blank lines at the end; UTF-16 becomes UTF-8
  json       messages as consume -o json writes them, one behind the other or in an array: their
             keys, values, headers and times. A value that is no text is sent as JSON
  documents  JSON of any kind: each document, or each element of an array, is the value of a message
  csv        rows under a row with the columns' names. The columns key, value and timestamp are the
             message's, each other one is a header; an empty cell is no key and no header

Without a key messages are spread over the partitions; messages with the same key go to
the same partition. -k, -p and --timestamp hold for every message, whatever the input says.
With -o json one object is printed per message, in the order of the input, with the
durability that was reached.

When a message cannot be stored, no more are read, and the error names the lines that were not
stored.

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
			if f.file == "-" {
				f.file = ""
			}
			changed := cmd.Flags().Changed
			f.keyGiven, f.separatorGiven, f.nullGiven = changed("key"), changed("key-separator"),
				changed("null-value")
			f.partitionGiven, f.timestampGiven = changed("partition"), changed("timestamp")
			if changed("id") && f.attributes.id == "" { // as from a variable that is not set
				fmt.Fprintln(s.err, "pulsectl: --id is empty: messages are not deduplicated")
			}
			if changed("delimiter") {
				letters := []rune(strings.ReplaceAll(delimiter, `\t`, "\t"))
				if len(letters) != 1 || strings.ContainsRune("\"\r\n\x00", letters[0]) {
					return usagef(`--delimiter %q: give one character, \t for a tab`, delimiter)
				}
				f.delimiter = letters[0]
			}
			return s.produce(cmd.Context(), &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.file, "file", "", "read this `FILE`; - is standard input, the default")
	flags.StringVar(&f.input, "input", inputLines,
		"what the messages are: "+strings.Join(inputForms, ", "))
	flags.StringVarP(&f.key, "key", "k", "", "key of every message")
	flags.StringVar(&f.keySeparator, "key-separator", "",
		"what separates key and value in each line")
	flags.StringVar(&f.keyColumn, "key-column", "",
		"`NAME` of the CSV column that has the keys (default: key, if there is one)")
	flags.StringVar(&f.valueColumn, "value-column", "",
		"`NAME` of the CSV column that has the values (default: value)")
	flags.StringVar(&delimiter, "delimiter", "",
		`what separates the columns of CSV, \t for a tab (default: the one of , ; \t | in the first row)`)
	flags.StringVar(&f.nullValue, "null-value", "",
		"a value that is exactly this text is sent as null, which deletes the key in a compacted topic")
	flags.Uint32VarP(&f.partition, "partition", "p", 0,
		"partition of every message (default: by key, else spread)")
	flags.StringArrayVarP(&f.headers, "header", "H", nil,
		"header of every message, NAME=VALUE; repeatable, also with one name")
	flags.StringVar(&f.timestamp, "timestamp", "",
		"`TIME` of every message, such as Unix milliseconds (default: now)")
	flags.StringVar(&f.compression, "compression", "none", "none, gzip, snappy, lz4 or zstd")
	f.attributes.declare(flags)
	_ = cmd.RegisterFlagCompletionFunc("compression",
		cobra.FixedCompletions([]string{"none", "gzip", "snappy", "lz4", "zstd"},
			cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("input",
		cobra.FixedCompletions(inputForms, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// template is the message that the input fills in.
func (f *produceFlags) template() (pulsemq.Message, error) {
	m := pulsemq.Message{Topic: f.topic}
	if f.keyGiven {
		m.Key = []byte(f.key)
	}
	if f.keyGiven && f.separatorGiven {
		return m, usagef("--key and --key-separator exclude each other: one gives all messages a key, the other takes it from each line")
	}
	if f.separatorGiven && f.keySeparator == "" {
		return m, usagef("--key-separator is empty: give the text between key and value")
	}
	if f.separatorGiven && f.input != inputLines && f.input != inputText {
		return m, usagef("--key-separator is for lines: --input %s has the keys where they belong",
			f.input)
	}
	if f.input != inputCSV && (f.keyColumn != "" || f.valueColumn != "" || f.delimiter != 0) {
		return m, usagef("--key-column, --value-column and --delimiter are for --input csv")
	}
	if f.partitionGiven {
		m.Partition = pulsemq.PartitionNumber(f.partition)
	}
	if f.timestampGiven {
		var err error
		if m.Timestamp, err = operate.ParseMoment("--timestamp", f.timestamp,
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
			return m, usagef("--header %s: use --id, --at, --delay, --ttl or --priority", name)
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
			return fmt.Errorf("it has no %q between key and value", f.keySeparator)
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

// value is null when it is the text of --null-value.
func (f *produceFlags) value(value []byte) []byte {
	if f.nullGiven && value != nil && string(value) == f.nullValue {
		return nil
	}
	return value
}

// open is the input, with how much of it there is if that is known.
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
			return nil, 0, fmt.Errorf("%s is a folder", file.Name())
		}
		if err == nil && info.Mode().IsRegular() {
			size = info.Size()
		}
	}
	return in, size, nil
}

// source reads the input as --input says.
func (s *session) source(f *produceFlags, in io.Reader) (source, error) {
	switch f.input {
	case inputText:
		return newTextSource(f, in), nil
	case inputJSON, inputDocuments:
		return newJSONSource(f, in, f.input == inputDocuments), nil
	case inputCSV:
		return newCSVSource(f, in)
	}
	told := false
	return newLineSource(f, in, func(seen string) {
		if !told {
			told = true
			fmt.Fprintf(s.err, "pulsectl: %s; --input text reads it as text\n", seen)
		}
	}), nil
}

func (s *session) produce(ctx context.Context, f *produceFlags) error {
	message, err := f.template()
	if err != nil {
		return err
	}
	if !slices.Contains(inputForms, f.input) {
		return usagef("--input %q: allowed are %s", f.input, strings.Join(inputForms, ", "))
	}
	codec, err := pulsemq.ParseCompression(f.compression)
	if err != nil {
		return usagef("--compression %q: allowed are none, gzip, snappy, lz4 and zstd",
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
	producer, err := client.NewProducer(pulsemq.ProducerCompression(codec))
	if err != nil {
		return err
	}
	typed := f.file == "" && isTerminal(s.in)
	if typed {
		fmt.Fprintln(s.err, "pulsectl: each line that you type becomes a message; Ctrl-D ends")
	}
	results := newReceipts(s)
	in := &countedReader{in: newInterruptible(ctx, file)}
	stop := func() {}
	if !typed {
		stop = s.progress(func() string { return results.progress(in.read.Load(), size) })
	}
	defer s.tellStalls(producer, results)()
	source, sendErr := s.source(f, in)
	if sendErr == nil {
		sendErr = s.send(ctx, producer, source, &message, f.attributes.idFromKey, results)
	}
	if typed && errors.Is(sendErr, context.Canceled) {
		sendErr = nil // Ctrl-C ends it as well
	}
	s.settle(producer, results)
	stop()
	return results.finish(sendErr)
}

// send sends until the input ends, what it says is wrong, or a message failed.
func (s *session) send(ctx context.Context, producer *pulsemq.Producer, source source,
	template *pulsemq.Message, idFromKey bool, results *receipts) error {
	for warned := false; !results.failed(); {
		m := *template
		err := source.next(&m)
		if errors.Is(err, io.EOF) {
			results.ended = true
			return nil
		}
		if err != nil {
			return err
		}
		if idFromKey {
			if m.ID = string(m.Key); m.ID == "" && !warned {
				warned = true
				fmt.Fprintln(s.err, "pulsectl: messages without a key are not deduplicated")
			}
		}
		first, last := source.lines()
		receipt := results.expect(first, last)
		receipt.hasID = m.ID != ""
		if err := producer.SendAsync(ctx, &m, receipt.done); err != nil {
			receipt.refuse(err) // it is reported with its line
			return nil
		}
	}
	return nil
}

// failedPatience is how long results may take when a message has failed already.
const failedPatience = 3 * time.Second

// settle waits until every message has its result, as long as some come within each --timeout. The
// others are given up.
func (s *session) settle(producer *pulsemq.Producer, results *receipts) {
	for {
		patience := s.timeout
		if results.failed() {
			patience = min(patience, failedPatience)
		}
		_, before := producer.Buffered()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		err := producer.Flush(ctx)
		cancel()
		if _, left := producer.Buffered(); err == nil || left >= before {
			_ = producer.Close(ctx) // each message says itself that it was given up
			return
		}
	}
}
