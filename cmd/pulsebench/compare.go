package main

import "github.com/spf13/cobra"

func newCompare(s *session) *cobra.Command {
	b := newBench(s)
	var jsonFile string
	cmd := &cobra.Command{
		Use:   "compare",
		Short: "Compare a broker's produce throughput with a no-op server",
		Long: `Alternates the same load between a broker and a no-op server, which acknowledges batches
without storing them. Each pair of runs gives one ratio. The broker's records are read back
and verified.

The command starts and stops both servers, unless --brokers names a running broker.

To run a standard set of workloads, use pulsebench table.`,
		Example: `  pulsebench compare --partitions 128 --durability sync
  pulsebench compare --partitions 128 --durability sync --batch-records 1 --connections 64 --in-flight 32
  pulsebench compare --brokers 127.0.0.1:9090 --admin 127.0.0.1:9080 --runs 3`,
		Args: cobra.NoArgs,
	}
	_, produceArgs := borrowProduceFlags(cmd, "brokers", "admin", "topic", "duration", "records", "json", "hdr",
		"data-dir", "acks")
	addBench(cmd, &b)
	cmd.Flags().StringVar(&jsonFile, "json", "",
		"write the result as JSON to `file`; with -, JSON goes to stdout and the table to stderr")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		args := produceArgs()
		if err := validateBench(&b); err != nil {
			return err
		}
		checked, err := parseRun(args)
		if err != nil {
			return err
		}
		if err := findProgram(&b); err != nil {
			return err
		}
		out, err := b.Compare(cmd.Context(), args, max(int(checked.Partitions), 1))
		if err != nil {
			return err
		}
		return s.write(jsonFile, out)
	}
	return cmd
}
