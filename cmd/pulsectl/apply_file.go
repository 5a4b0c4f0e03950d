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

	onlyAccess    bool            // it stands for the file of access apply, and has no lines
	printed       map[string]bool // the notes and warnings so far
	createdTopics bool            // apply has created its new topics ahead of the other changes
}

// outcome says what a failed apply has changed.
func (f *clusterFile) outcome() string {
	if f.createdTopics {
		return "only the new topics were created"
	}
	return "nothing was changed"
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
		if f.onlyAccess && len(p.Path) > 1 {
			p.Text = strings.Join(p.Path[1:], ": ") + ": " + p.Text
		}
		errs = append(errs, yamlfile.Error{Line: f.lines.Of(p.Path...), Text: p.Text})
	}
	return s.reportErrors(f, errs)
}

// warn prints each distinct warning with its line.
func (s *session) warn(f *clusterFile, warnings []spec.Problem) {
	for _, w := range warnings {
		s.printOnce(f, "warning: "+f.position(f.lines.Of(w.Path...))+": "+printable(w.Text))
	}
}

// printOnce prints a line about a file, unless an earlier entry or plan has caused the same line.
func (s *session) printOnce(f *clusterFile, line string) {
	if f.printed == nil {
		f.printed = map[string]bool{}
	}
	if !f.printed[line] {
		f.printed[line] = true
		fmt.Fprintln(s.err, line)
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
	return fmt.Errorf("%s has %s; %s", f.name, counted(len(errs), "problem"), f.outcome())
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
			client, err := s.connect(cmd.Context())
			if err != nil {
				return err
			}
			defer client.Close()
			target := spec.Target{Admin: client.Admin(), Timeout: s.timeout}
			r, err := target.Reader(cmd.Context())
			if err != nil {
				return err
			}
			var f clusterFile
			switch {
			case r.SeesPolicy:
				f.Access = declareAll(r.Policy)
			case r.Name == access.Anonymous && !r.Policy.HasDenies():
				fmt.Fprintln(s.err, "note: the export has no access section, because this connection is not authenticated")
			default:
				return fmt.Errorf("the export would have no permissions, because %s", lacksReview(r.Name))
			}
			if !r.SeesEverything() {
				return fmt.Errorf("the export would be incomplete, because %s may not see all topics and groups: give it the viewer role", r.Name)
			}
			if f.Cluster, err = target.Export(cmd.Context()); err != nil {
				return err
			}
			if s.output == outputJSON {
				return printJSON(s, f)
			}
			return yamlfile.Encode(s.out, f)
		},
	}
}
