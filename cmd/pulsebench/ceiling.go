package main

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/bench/table"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// fileSizeDefault is larger than a disk's own cache.
	fileSizeDefault = "1GiB"
	fileBytesMin    = 16 << 20
)

// ceilingFlags selects the machine limits to measure.
type ceilingFlags struct {
	table.Ceiling
	fileSize string
	jsonFile string
	shape    runFlags // its flags define the frames
}

func newCeiling(s *session) *cobra.Command {
	c := &ceilingFlags{Ceiling: table.Ceiling{Bench: newBench(s)}}
	cmd := &cobra.Command{
		Use:   "ceiling",
		Short: "Measure this machine's disk and loopback limits without a broker",
		Long: `Runs each of these tests --runs times:

  loopback             sends the same frames as produce to a no-op server
  write, O_DIRECT      writes blocks the size of one frame
  write+fdatasync      measures latency for one record, and throughput for several group sizes
  read, O_DIRECT       reads 1 MiB blocks

The test file is written in full first and removed afterward.`,
		Example: `  pulsebench ceiling --dir /var/lib/pulsemq
  pulsebench ceiling --dir . --batch-records 1 --connections 64 --in-flight 32 --json ceiling.json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.validate(); err != nil {
				return err
			}
			out, err := c.Measure(cmd.Context())
			if err != nil {
				return err
			}
			return s.write(c.jsonFile, out)
		},
	}
	addRuns(cmd, &c.Bench)
	flags := cmd.Flags()
	flags.StringVar(&c.shape.recordSize, "record-size", recordSizeDefault,
		"`size` of each record's value")
	flags.IntVar(&c.shape.BatchRecords, "batch-records", batchDefault, "records in each batch")
	flags.IntVar(&c.shape.Connections, "connections", connectionsDefault,
		"connections to the no-op server")
	flags.IntVar(&c.shape.InFlight, "in-flight", inFlightDefault,
		"requests in flight per connection")
	flags.Uint32Var(&c.shape.Partitions, "partitions", 128,
		"partitions to spread the requests over")
	flags.IntVar(&c.Loops, "loops", loopsDefault(),
		"event loops in the no-op server (default: the same number as a broker uses)")
	flags.StringVar(&c.fileSize, "file-size", fileSizeDefault, "`size` of the test file")
	flags.BoolVar(&c.DiskOnly, "disk-only", false, "skip the loopback test")
	flags.StringVar(&c.jsonFile, "json", "",
		"write the result as JSON to `file`; with -, JSON goes to stdout and the table to stderr")
	return cmd
}

func (c *ceilingFlags) validate() error {
	if err := validateBench(&c.Bench); err != nil {
		return err
	}
	size, err := core.ParseSize(c.fileSize)
	if err != nil || size < fileBytesMin {
		return usagef("--file-size %s: must be a size of at least %v", c.fileSize,
			core.Size(fileBytesMin))
	}
	c.FileBytes, c.Partitions = int64(size), int(c.shape.Partitions)
	c.Frames = []string{"produce", "--record-size", c.shape.recordSize, "--batch-records",
		strconv.Itoa(c.shape.BatchRecords),
		"--connections", strconv.Itoa(c.shape.Connections), "--in-flight",
		strconv.Itoa(c.shape.InFlight)}
	_, err = parseRun(c.Frames)
	return err
}
