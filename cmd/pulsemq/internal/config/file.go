package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/pulsemq/pulsemq/admin/spec/yamlfile"
	"github.com/pulsemq/pulsemq/core"
	"go.yaml.in/yaml/v3"
)

// fileBytesMax bounds a configuration file; the whole of CONFIG.md is a tenth of it.
const fileBytesMax = 1 << 20

// readFile reads a YAML file of nested or dotted keys. It walks the document's
// nodes instead of decoding into values: so a value stays as it was written
// (0755, 1e3 and yes mean different things to YAML), and its line is known.
func readFile(path string) ([]core.Setting, core.ConfigErrors) {
	reject := func(err error) ([]core.Setting, core.ConfigErrors) {
		return nil, core.ConfigErrors{{Key: "--config", Value: path, Problem: err.Error()}}
	}
	file, err := os.Open(path)
	if err != nil {
		return reject(err)
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, fileBytesMax+1))
	if err != nil {
		return reject(err)
	}
	if len(text) > fileBytesMax {
		return reject(fmt.Errorf("the file is larger than %v", core.Size(fileBytesMax)))
	}
	return readYAML(printable(path), yamlfile.Text(text))
}

var tabIndent = regexp.MustCompile(`(?m)^ *\t`)

// readYAML parses a file's contents for readFile. name is recorded as each setting's source.
func readYAML(name, text string) ([]core.Setting, core.ConfigErrors) {
	w := walker{name: name, lines: make(map[string]int)}
	documents := 0
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return w.settings, w.faults
		case err != nil:
			problem := "invalid YAML: " + core.Quote(err.Error())
			if tabIndent.MatchString(text) {
				problem += "; indent with spaces, not tabs"
			} else if strings.Contains(text, "\u00a0") {
				problem += "; replace the no-break spaces, which web pages often use, with spaces"
			}
			return nil, core.ConfigErrors{{Key: name, Problem: problem}}
		case isNull(document.Content[0]): // it has only comments, or follows a final ---
		case documents > 0:
			w.reject(name, &document, "the file must contain only one YAML document")
			return w.settings, w.faults
		default:
			documents++
			w.walk("", document.Content[0])
		}
	}
}

// walker flattens one document.
type walker struct {
	name     string
	lines    map[string]int // of each key seen
	settings []core.Setting
	faults   core.ConfigErrors
}

func (w *walker) source(node *yaml.Node) string { return fmt.Sprintf("%s:%d", w.name, node.Line) }

func (w *walker) reject(key string, node *yaml.Node, problem string) {
	w.faults = append(w.faults, core.ConfigError{Key: key, Source: w.source(node), Problem: problem})
}

func (w *walker) walk(key string, node *yaml.Node) {
	switch {
	case node.Kind == yaml.MappingNode:
		for i := 0; i+1 < len(node.Content); i += 2 {
			name, value := node.Content[i], node.Content[i+1]
			if name.Kind != yaml.ScalarNode || name.Tag == "!!merge" {
				w.reject(key, name, "setting names must be plain text")
				continue
			}
			below := name.Value
			if key != "" {
				below = key + "." + name.Value
			}
			w.walk(below, value)
		}
	case isNull(node) && isSection(key): // all of its settings are commented out
	case key == "":
		w.reject(w.name, node, "must contain settings and their values, such as network.port: 9090")
	default:
		w.set(key, node)
	}
}

func (w *walker) set(key string, node *yaml.Node) {
	value, err := ValueOf(key, node)
	if err != nil {
		w.reject(key, node, err.Error())
	} else if line, twice := w.lines[key]; twice {
		w.reject(key, node, fmt.Sprintf("is set twice, here and on line %d", line))
	} else {
		w.lines[key] = node.Line
		w.settings = append(w.settings, core.Setting{Key: key, Value: value, Source: w.source(node)})
	}
}
