package yamlfile

import (
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Encode writes a value as YAML. As in JSON, a map's keys are sorted and a struct's keep their order.
func Encode(w io.Writer, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(data, &document); err != nil {
		return err
	}
	useBlockStyle(&document)
	return Write(w, &document)
}

// Write writes a document, with quotes around the strings that YAML 1.1 would read as another type.
func Write(w io.Writer, document *yaml.Node) error {
	quoteAmbiguous(document)
	out := yaml.NewEncoder(w)
	out.SetIndent(2)
	return errors.Join(out.Encode(document), out.Close())
}

// useBlockStyle lets the library choose which strings to quote, except for text with several lines.
func useBlockStyle(n *yaml.Node) {
	if !strings.Contains(n.Value, "\n") {
		n.Style = 0
	}
	for _, child := range n.Content {
		useBlockStyle(child)
	}
}

// ambiguous matches YAML 1.1's special keys, short booleans, numbers in base 60 or 16, and timestamps.
var ambiguous = regexp.MustCompile(`^(=|<<|[yYnN]|[-+]?\d[\d_]*(:[0-5]?\d)+(\.[\d_]*)?|[-+]?0x[\da-fA-F_]+|\d{4}-\d\d?-\d\d?([Tt \t].*)?)$`)

func quoteAmbiguous(n *yaml.Node) {
	_, boolean := ParseBool(n.Value)
	if n.Tag == "!!str" && (boolean || ambiguous.MatchString(n.Value)) {
		n.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		quoteAmbiguous(child)
	}
}
