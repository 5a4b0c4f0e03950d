package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// operations are sorted by path.
func operations(d *huma.OpenAPI) (list []*huma.Operation) {
	for _, path := range slices.Sorted(maps.Keys(d.Paths)) {
		p := d.Paths[path]
		list = append(list, p.Get, p.Post, p.Patch, p.Delete)
	}
	return slices.DeleteFunc(list, func(op *huma.Operation) bool { return op == nil })
}

func routePage(d *huma.OpenAPI) []byte {
	b := fmt.Appendf(nil, "<!-- %s -->\n\n# HTTP API routes\n\n"+
		"[openapi.yaml](openapi.yaml) describes every parameter and field. "+
		"The [HTTP API guide](../operations/api.md) has examples.\n\n"+
		"| Route | Description |\n|---|---|\n", notice)
	for _, op := range operations(d) {
		b = fmt.Appendf(b, "| `%s %s` | %s |\n", op.Method, op.Path, op.Summary)
	}
	return b
}

// typeScript declares the schemas, and each operation's route, input and output.
func typeScript(d *huma.OpenAPI) []byte {
	b := fmt.Appendf(nil, "// %s\n", notice)
	schemas := d.Components.Schemas.Map()
	for _, name := range slices.Sorted(maps.Keys(schemas)) {
		b = fmt.Appendf(b, "\nexport interface %s {\n  %s;\n}\n", name,
			strings.Join(members(schemas[name]), ";\n  "))
	}
	var routes, types []byte
	for _, op := range operations(d) {
		input, output := &huma.Schema{Properties: map[string]*huma.Schema{}}, "undefined"
		for _, p := range op.Parameters {
			if input.Properties[p.Name] = p.Schema; p.Required {
				input.Required = append(input.Required, p.Name)
			}
		}
		if op.RequestBody != nil {
			input.Properties["body"] = op.RequestBody.Content["application/json"].Schema
			input.Required = append(input.Required, "body")
		}
		if r := cmp.Or(op.Responses["200"], op.Responses["201"]); r != nil {
			for _, content := range r.Content { // there is one
				output = typeOf(content.Schema)
			}
		}
		routes = fmt.Appendf(routes, "  %s: [%q, %q],\n", op.OperationID, op.Method, op.Path)
		types = fmt.Appendf(types, "  %s: {\n    input: { %s };\n    output: %s;\n  };\n",
			op.OperationID, strings.Join(members(input), "; "), output)
	}
	return fmt.Appendf(b,
		"\nexport interface Operations {\n%s}\n\nexport const routes = {\n%s} as const;\n",
		types, routes)
}

func members(s *huma.Schema) (list []string) {
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		optional := "?"
		if slices.Contains(s.Required, name) {
			optional = ""
		}
		list = append(list, name+optional+": "+typeOf(s.Properties[name]))
	}
	return list
}

func typeOf(s *huma.Schema) string {
	switch {
	case s.Ref != "":
		return strings.TrimPrefix(s.Ref, "#/components/schemas/")
	case s.Enum != nil:
		return strings.ReplaceAll(strings.Trim(fmt.Sprintf("%q", s.Enum), "[]"), " ", " | ")
	case s.Type == huma.TypeArray:
		return typeOf(s.Items) + "[]"
	case s.Type == huma.TypeObject:
		return "Record<string, " + typeOf(s.AdditionalProperties.(*huma.Schema)) + ">"
	case s.Type == huma.TypeInteger:
		return "number"
	}
	return s.Type
}
