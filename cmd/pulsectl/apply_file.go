package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/spec"
	"github.com/pulsemq/pulsemq/admin/spec/yamlfile"
	"github.com/pulsemq/pulsemq/cluster/access"
)

// clusterFile is the file that export writes, and that diff and apply read.
type clusterFile struct {
	spec.Cluster
	Access map[string]declaration `json:"access,omitempty"`
	Ignore spec.Ignore            `json:"ignore,omitzero"`

	name  string
	lines yamlfile.Lines
}

func (s *session) readClusterFile(name string) (*clusterFile, error) {
	f := &clusterFile{name: name}
	read := readYAMLFile
	if name == "-" {
		f.name, read = "stdin", func(string) ([]byte, error) { return yamlfile.Read(s.in) }
	}
	data, err := read(name)
	if err != nil {
		return nil, err
	}
	var errs []yamlfile.Error
	f.lines, errs = yamlfile.Decode(data, f)
	if len(errs) > 0 {
		return nil, s.reportErrors(f, errs)
	}
	return f, s.reportProblems(f, f.Ignore.Problems())
}

func readYAMLFile(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return yamlfile.Read(file)
}

// position names a line as compilers do, so that editors and CI systems can link to it.
func (f *clusterFile) position(line int) string {
	if line == 0 {
		return f.name
	}
	return fmt.Sprintf("%s:%d", f.name, line)
}

func (s *session) reportProblems(f *clusterFile, problems []spec.Problem) error {
	var errs []yamlfile.Error
	for _, p := range problems {
		errs = append(errs, yamlfile.Error{Line: f.lines.Of(p.Path...), Text: p.Text})
	}
	return s.reportErrors(f, errs)
}

// warn prints each distinct warning with its line.
func (s *session) warn(f *clusterFile, warnings []spec.Problem) {
	printed := map[string]bool{}
	for _, w := range warnings {
		if line := f.position(f.lines.Of(w.Path...)) + ": " + printable(w.Text); !printed[line] {
			printed[line] = true
			fmt.Fprintln(s.err, "warning:", line)
		}
	}
}

// reportErrors prints a file's errors by line. It returns nil if there are none.
func (s *session) reportErrors(f *clusterFile, errs []yamlfile.Error) error {
	if len(errs) == 0 {
		return nil
	}
	slices.SortStableFunc(errs, func(a, b yamlfile.Error) int { return cmp.Compare(a.Line, b.Line) })
	errs = slices.Compact(errs) // an anchor repeats its errors wherever it is used
	for _, e := range errs {
		fmt.Fprintf(s.err, "%s: %s\n", f.position(e.Line), printable(strings.ReplaceAll(e.Text, "pulsemq: ", "")))
	}
	return fmt.Errorf("%s has %s; nothing was changed", f.name, counted(len(errs), "problem"))
}

func newExport(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "export",
		Short: "Print topics, queues, schedules and permissions as a YAML file for apply",
		Long: `Prints the cluster's topics, cron schedules, queue groups, principals, permissions and
quotas, sorted by name. It leaves out defaults, internal topics and passwords. It
fails unless you may see all of them.`,
		Example: "  pulsectl export > cluster.yaml",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, r, err := s.connectForReview(cmd.Context())
			if err != nil {
				return err
			}
			defer client.Close()
			if r.Caller == access.Anonymous && !r.complete() && !r.policy.HasDenies() {
				fmt.Fprintln(s.err, "note: the export has no access section, because this connection is not authenticated")
			} else if !r.complete() {
				return fmt.Errorf("the export would have no permissions, because %w", r.lacksReview())
			}
			if !r.caller.SeesEverything() {
				return fmt.Errorf("the export would be incomplete, because %s may not see all topics and groups: give it the viewer role", r.Caller)
			}
			var f clusterFile
			if r.complete() {
				f.Access = declareAll(r.policy)
			}
			if f.Cluster, err = (spec.Target{Admin: client.Admin(), Timeout: s.timeout}).Export(cmd.Context()); err != nil {
				return err
			}
			if s.output == outputJSON {
				return printJSON(s, f)
			}
			return yamlfile.Encode(s.out, f)
		},
	}
}
