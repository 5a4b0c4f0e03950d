package main

import (
	"fmt"
	"slices"
	"strings"
)

// behavior is what every client does alike: proto/schema/behaviour.yaml.
type behavior struct {
	AnyRequest []string        `yaml:"any_request"` // codes that any request may get
	Connection []string        `yaml:"connection"`  // codes with which a broker ends a connection
	Temporary  []string        `yaml:"temporary"`   // codes that are temporary although they are not retriable
	Brokers    []*receiver     `yaml:"brokers"`
	Rejections []*rejection    `yaml:"refusals"`
	Defaults   []*defaultValue `yaml:"defaults"`
}

// receiver is the broker that some commands are sent to.
type receiver struct {
	Broker   string   `yaml:"broker"`
	Commands []string `yaml:"commands"`
}

// rejection says what a client does with each code that some commands are rejected with.
type rejection struct {
	Name      string   `yaml:"name"`
	Commands  []string `yaml:"commands"`
	Retriable string   `yaml:"retriable"` // the action for a retriable code that no rule names
	Temporary string   `yaml:"temporary"` // for any other temporary code; the default is Final
	Final     string   `yaml:"final"`     // and for any other
	Rules     []*rule  `yaml:"rules"`
}

// rule is one action. resolve adds the codes that only their being retriable or not leads to it.
type rule struct {
	Action string   `yaml:"action"`
	Codes  []string `yaml:"codes"`
	Doc    string   `yaml:"doc"`
}

type defaultValue struct {
	Name  string `yaml:"name"`
	Value string `yaml:"value"`
	Doc   string `yaml:"doc"`
}

// resolveBehavior gives each code that a command may be rejected with to exactly one rule.
func (s *schema) resolveBehavior() error {
	for _, name := range slices.Concat(s.behavior.AnyRequest, s.behavior.Connection, s.behavior.Temporary) {
		if s.errorNamed(name) == nil {
			return fmt.Errorf("behaviour: no error %s", name)
		}
	}
	sent := map[string]bool{}
	for _, r := range s.behavior.Brokers {
		for _, name := range r.Commands {
			if sent[name] {
				return fmt.Errorf("behaviour: %s goes to two kinds of brokers", name)
			}
			sent[name] = true
		}
	}
	for _, versions := range s.versions() {
		c := versions[0]
		if wants := c.Request != nil && !c.Unserved; wants != sent[c.Name] {
			return fmt.Errorf("behaviour: brokers names each command that has a request, and no other: %s",
				c.Name)
		}
		delete(sent, c.Name)
	}
	for name := range sent {
		return fmt.Errorf("behaviour: no command %s", name)
	}
	for _, r := range s.behavior.Rejections {
		if err := s.resolveRejection(r); err != nil {
			return fmt.Errorf("behaviour of %s: %w", r.Name, err)
		}
	}
	return nil
}

func (s *schema) resolveRejection(r *rejection) error {
	possible := slices.Clone(s.behavior.AnyRequest)
	for _, name := range r.Commands {
		known := false
		for _, c := range s.commands {
			if c.Name == name {
				known, possible = true, append(possible, c.Errors...)
			}
		}
		if !known {
			return fmt.Errorf("no command %s", name)
		}
	}
	actions := map[string]*rule{}
	ruled := map[string]bool{}
	for _, one := range r.Rules {
		if one.Doc == "" || actions[one.Action] != nil {
			return fmt.Errorf("action %q: it is there once, and has a doc", one.Action)
		}
		actions[one.Action] = one
		for _, code := range one.Codes {
			if ruled[code] || !slices.Contains(possible, code) {
				return fmt.Errorf("code %s: a command is refused with it, and one rule names it",
					code)
			}
			ruled[code] = true
		}
	}
	for _, e := range s.errors {
		if ruled[e.Name] || !slices.Contains(possible, e.Name) {
			continue
		}
		action := r.Final
		if e.Retriable {
			action = r.Retriable
		} else if r.Temporary != "" && s.temporary(e) {
			action = r.Temporary
		}
		if actions[action] == nil {
			return fmt.Errorf("no rule says what %q is", action)
		}
		actions[action].Codes = append(actions[action].Codes, e.Name)
	}
	for _, one := range r.Rules {
		if len(one.Codes) == 0 {
			return fmt.Errorf("action %q: no code leads to it", one.Action)
		}
	}
	return nil
}

// temporary reports whether an error's cause can end without a change to the application.
func (s *schema) temporary(e *errorCode) bool {
	return e.Retriable || slices.Contains(s.behavior.Temporary, e.Name)
}

// temporaryCodes returns the temporary codes, each as spell writes it for one language.
func (s *schema) temporaryCodes(spell func(name string) string) (codes []string) {
	for _, e := range s.errors {
		if s.temporary(e) {
			codes = append(codes, spell(e.Name))
		}
	}
	return codes
}

func (s *schema) errorNamed(name string) *errorCode {
	for _, e := range s.errors {
		if e.Name == name {
			return e
		}
	}
	return nil
}

func (d *docs) brokerTable() {
	d.p("| request | send it to |\n|---|---|")
	for _, r := range d.s.behavior.Brokers {
		d.p("| %s | %s |", strings.Join(r.Commands, ", "), r.Broker)
	}
}

// rejectionTable shows the rules of one kind of rejection.
func (d *docs) rejectionTable(name string) (string, error) {
	for _, r := range d.s.behavior.Rejections {
		if r.Name != name {
			continue
		}
		d.b.Reset()
		d.p("| action | codes | details |\n|---|---|---|")
		for _, one := range r.Rules {
			d.p("| %s | %s | %s |", one.Action, strings.Join(one.Codes, ", "), cell(one.Doc))
		}
		return strings.TrimRight(d.b.String(), "\n"), nil
	}
	return "", fmt.Errorf("behaviour.yaml has no refusals named %q", name)
}

func (d *docs) defaultTable() {
	d.p("| setting | default | meaning |\n|---|---|---|")
	for _, one := range d.s.behavior.Defaults {
		d.p("| %s | %s | %s |", one.Name, one.Value, cell(one.Doc))
	}
}
