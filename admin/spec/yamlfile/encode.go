package yamlfile

import (
	"encoding/json"
	"errors"
	"io"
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
	out := yaml.NewEncoder(w)
	out.SetIndent(2)
	return errors.Join(out.Encode(&document), out.Close())
}

// useBlockStyle lets the library choose which strings to quote. It keeps the quotes of text with several
// lines, and of the words that older parsers read as booleans or as a merge.
func useBlockStyle(n *yaml.Node) {
	_, boolean := booleans[strings.ToLower(n.Value)]
	if !boolean && n.Value != "<<" && !strings.Contains(n.Value, "\n") {
		n.Style = 0
	}
	for _, child := range n.Content {
		useBlockStyle(child)
	}
}
