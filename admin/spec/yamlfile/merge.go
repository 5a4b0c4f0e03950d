package yamlfile

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/pulsemq/pulsemq/core"
)

// keyBytesMax is far above the length of any name. Each error repeats the keys that lead to it.
const keyBytesMax = 4096

// entry is a key of a mapping with its value.
type entry struct{ key, value *yaml.Node }

// entries returns a mapping's own entries, followed by those that it merges in with the key <<.
func (d *decoder) entries(n *yaml.Node, path []string) []entry {
	m := merge{decoder: d, path: path, owners: map[string]owner{}, finished: map[*yaml.Node]bool{}}
	m.add(n)
	return m.all
}

// merge collects the entries of a mapping and of all that it merges in. It visits each of those
// mappings once and copies nothing for them, so a chain of merges costs no more than its length.
type merge struct {
	*decoder
	path     []string
	all      []entry
	owners   map[string]owner
	finished map[*yaml.Node]bool // false while a mapping's merges are being added
}

// owner is the last mapping in which a key was seen.
type owner struct {
	mapping *yaml.Node
	line    int
}

func (m *merge) add(n *yaml.Node) {
	switch finished, started := m.finished[n]; {
	case !m.spend(), finished:
		return
	case started:
		m.fail(n, m.path, "the anchor %s includes itself", core.Quote(n.Anchor))
		return
	case n.Kind != yaml.MappingNode:
		m.fail(n, m.path, "must be a mapping, with a line of the form KEY: VALUE for each entry")
		return
	}
	m.finished[n] = false
	for _, source := range m.addOwn(n) {
		m.add(followAlias(source))
	}
	m.finished[n] = true
}

// addOwn adds the entries of a mapping whose keys are new. It returns the mappings to merge in.
func (m *merge) addOwn(n *yaml.Node) (sources []*yaml.Node) {
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := followAlias(pair[0]), followAlias(pair[1])
		switch earlier, seen := m.owners[key.Value]; {
		case !m.spend():
			return nil
		case key.Kind != yaml.ScalarNode:
			m.fail(key, m.path, "a key must be a name; if it contains brackets or braces, put it in quotes")
		case len(key.Value) > keyBytesMax:
			m.fail(key, m.path, "a key must not be longer than %d bytes", keyBytesMax)
		case key.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			sources = append(sources, value.Content...)
		case key.ShortTag() == "!!merge":
			sources = append(sources, value)
		case earlier.mapping == n:
			m.fail(pair[0], m.path, "%s is already on line %d; remove one of them", core.Quote(key.Value), earlier.line)
		default:
			m.owners[key.Value] = owner{n, key.Line}
			if !seen {
				m.all = append(m.all, entry{key, value})
			}
		}
	}
	return sources
}
