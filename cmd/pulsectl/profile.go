package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/pulsemq/pulsemq/admin/spec/yamlfile"
	"github.com/pulsemq/pulsemq/cmd/internal/credentials"
)

const (
	profileEnv  = "PULSECTL_PROFILE"
	profilesEnv = "PULSECTL_PROFILES"
)

// profile holds a cluster's addresses and credentials.
type profile struct {
	Brokers           string `yaml:"brokers" json:"brokers"`
	credentials.Flags `yaml:",inline"`
}

// profiles is the content of the profiles file.
type profiles struct {
	Current  string             `yaml:"current"`
	Profiles map[string]profile `yaml:"profiles"`
	path     string
}

func readProfiles() (*profiles, error) {
	named := os.Getenv(profilesEnv)
	p := &profiles{path: named}
	if dir, err := os.UserConfigDir(); named == "" && err == nil {
		p.path = filepath.Join(dir, "pulsectl", "profiles.yaml")
	}
	// Treat another user's home directory, as under sudo, as absent.
	err := p.read()
	if absent := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) && named == ""; err != nil && !absent {
		return nil, fmt.Errorf("read profiles from %s: %w", p.path, err)
	}
	if p.Profiles == nil {
		p.Profiles = map[string]profile{}
	}
	return p, nil
}

// read rejects unknown keys and a second document. Ignoring them could send commands to the wrong cluster.
func (p *profiles) read() error {
	data, err := readYAMLFile(p.path)
	if err != nil {
		return err
	}
	in := yaml.NewDecoder(strings.NewReader(yamlfile.Text(data)))
	in.KnownFields(true)
	if err := in.Decode(p); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	var more any
	if err := in.Decode(&more); more != nil || err != nil && !errors.Is(err, io.EOF) {
		return errors.New("the file must contain a single YAML document")
	}
	return nil
}

func (p *profiles) write() error {
	if p.path == "" {
		return fmt.Errorf("cannot find a configuration directory for profiles; set %s to a file path",
			profilesEnv)
	}
	text, err := yaml.Marshal(p)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(p.path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(p.path, text, 0o600)
}

func (p *profiles) find(name string) (profile, error) {
	found, ok := p.Profiles[name]
	if !ok {
		return found, fmt.Errorf("profile %q does not exist (see pulsectl profile list)", name)
	}
	return found, nil
}

// useProfile fills in the settings that flags leave unset. The current profile is not used when
// brokers are specified another way, because its token must not be sent to them.
func (s *session) useProfile(cmd *cobra.Command) error {
	given := cmd.Flags().Changed("brokers")
	if s.profile == "" && (given || os.Getenv(brokersEnv) != "") {
		return nil
	}
	all, err := readProfiles()
	if err != nil || s.profile == "" && all.Current == "" {
		return err
	}
	p, err := all.find(cmp.Or(s.profile, all.Current))
	if !given {
		s.brokers = p.Brokers
	}
	transport := credentials.Flags{CA: s.login.CA, AllowPlaintextToken: s.login.AllowPlaintextToken}
	if s.login == transport {
		s.login = p.Flags
	}
	s.login.CA = cmp.Or(transport.CA, p.CA)
	s.login.AllowPlaintextToken = s.login.AllowPlaintextToken || transport.AllowPlaintextToken
	return err
}

func newProfile(s *session) *cobra.Command {
	edit := func(verb, short string, do func(all *profiles, name string) error) *cobra.Command {
		return &cobra.Command{Use: verb + " NAME", Short: short, Args: oneArgument("NAME"),
			Example: "  pulsectl profile " + verb + " production",
			RunE: func(_ *cobra.Command, args []string) error {
				all, err := readProfiles()
				if err != nil {
					return err
				}
				if err := do(all, args[0]); err != nil {
					return err
				}
				return all.write()
			}}
	}
	cmd := parentCommand("profile", "Manage saved connection profiles",
		edit("save", "Save the connection flags as a profile and make it the current one",
			s.saveProfile),
		edit("use", "Switch to another profile", func(all *profiles, name string) error {
			_, err := all.find(name)
			all.Current = name
			return err
		}),
		edit("delete", "Delete a profile", func(all *profiles, name string) error {
			_, err := all.find(name)
			if delete(all.Profiles, name); all.Current == name {
				all.Current = ""
			}
			return err
		}),
		&cobra.Command{Use: "list", Short: "List the profiles", Args: noArgument,
			Example: "  pulsectl profile list",
			RunE:    func(*cobra.Command, []string) error { return s.listProfiles() }})
	cmd.Long = `A profile stores --brokers, --ca and the authentication flags. It contains only the paths
of credential files, never a password or token.

The current profile is used unless you set --brokers or ` + brokersEnv + `.
To select another profile for one command, use --profile or ` + profileEnv + `.
Profiles are stored in pulsectl/profiles.yaml in your user configuration directory.
To use a different file, set ` + profilesEnv + `.`
	return cmd
}

func (s *session) saveProfile(all *profiles, name string) (err error) {
	p := profile{s.brokers, s.login}
	if err := cmp.Or(credentials.CheckBrokers(p.Brokers), p.Check()); err != nil {
		return usageError{err}
	}
	for _, file := range p.Files() {
		if *file != "" && err == nil {
			*file, err = filepath.Abs(*file)
		}
	}
	all.Current, all.Profiles[name] = name, p
	return err
}

func (s *session) listProfiles() error {
	all, err := readProfiles()
	if err != nil {
		return err
	}
	type listed struct {
		Name    string `json:"name"`
		Current bool   `json:"current"`
		profile
	}
	var list []listed
	for _, name := range slices.Sorted(maps.Keys(all.Profiles)) {
		list = append(list, listed{name, name == all.Current, all.Profiles[name]})
	}
	return printList(s, list, []string{"NAME", "CURRENT", "BROKERS", "CREDENTIALS"},
		func(p listed) []string {
			return []string{p.Name, fmt.Sprint(p.Current), p.Brokers,
				cmp.Or(p.User, p.TokenFile, p.Cert, "-")}
		})
}
