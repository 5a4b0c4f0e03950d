package main

import (
	"fmt"
	"sort"
	"strings"
)

// typescriptBackend makes a module per command, with an interface and two functions per structure.
// What they need by hand is in wire.ts.
type typescriptBackend struct{}

const typescriptDir = "clients/node/src/protocol/"

func (typescriptBackend) name() string    { return "typescript" }
func (typescriptBackend) pattern() string { return typescriptDir + "*.ts" }

func (typescriptBackend) files(s *schema, root string) ([]file, error) {
	homes := map[string]string{}
	for _, st := range s.shared {
		homes[st.Name] = "shared"
	}
	for _, c := range s.commands {
		for _, l := range c.layouts() {
			homes[l.Name] = c.file
		}
	}
	var out []file
	emit := func(name string, m *typescriptModule) {
		name = strings.ReplaceAll(name, "_", "-")
		out = append(out, file{typescriptDir + name + ".ts", m.source(homes, name)})
	}
	for _, c := range s.commands {
		m := &typescriptModule{}
		for _, e := range c.Enums {
			m.enum(e)
		}
		for _, l := range c.layouts() {
			m.structure(l)
		}
		if m.body.Len() > 0 {
			emit(c.file, m)
		}
	}
	m := &typescriptModule{}
	for _, st := range s.shared {
		m.structure(layout{structure: st})
	}
	emit("shared", m)
	m = &typescriptModule{}
	m.tables(s)
	emit("tables", m)
	return out, nil
}

// typescriptModule gathers the source of one module.
type typescriptModule struct {
	body strings.Builder
	used map[string]map[string]bool // what is imported, by the structure that it belongs to
}

func (m *typescriptModule) p(format string, args ...any) {
	fmt.Fprintf(&m.body, format, args...)
	m.body.WriteByte('\n')
}

// of notes a name that another module may have to give, and returns it.
func (m *typescriptModule) of(structure, name string) string {
	if m.used == nil {
		m.used = map[string]map[string]bool{}
	}
	if m.used[structure] == nil {
		m.used[structure] = map[string]bool{}
	}
	m.used[structure][name] = true
	return name
}

func (m *typescriptModule) source(homes map[string]string, self string) []byte {
	from := map[string][]string{}
	for structure, names := range m.used {
		home := strings.ReplaceAll(homes[structure], "_", "-")
		for name := range names {
			if home != self {
				if !strings.HasPrefix(name, "read") && !strings.HasPrefix(name, "write") {
					name = "type " + name
				}
				from[home] = append(from[home], name)
			}
		}
	}
	var b strings.Builder
	b.WriteString(generated("//"))
	b.WriteString("import { type Reader, Tags, type Writer } from '../wire.js';\n")
	if !strings.Contains(m.body.String(), "new Tags()") {
		b.Reset()
		b.WriteString(generated("//"))
		if strings.Contains(m.body.String(), "Reader") {
			b.WriteString("import type { Reader, Writer } from '../wire.js';\n")
		}
	}
	var modules []string
	for module := range from {
		modules = append(modules, module)
	}
	sort.Strings(modules)
	for _, module := range modules {
		sort.Strings(from[module])
		fmt.Fprintf(&b, "import { %s } from './%s.js';\n", strings.Join(from[module], ", "), module)
	}
	b.WriteString(m.body.String())
	return []byte(b.String())
}

func (m *typescriptModule) doc(indent, text string) {
	lines := wrap(strings.ReplaceAll(text, "*/", "* /"), 94-len(indent))
	if len(lines) == 1 {
		m.p("%s/** %s */", indent, lines[0])
		return
	}
	m.p("%s/**\n%s * %s\n%s */", indent, indent, strings.Join(lines, "\n"+indent+" * "), indent)
}

func (m *typescriptModule) enum(e *enum) {
	m.p("")
	m.doc("", e.Doc+" Unknown values are preserved as numbers.")
	m.p("export const %s = {", pascal(e.Name))
	for _, v := range e.Values {
		m.doc("  ", v.Doc)
		m.p("  %s: %d,", lowerCamel(v.Name), v.Value)
	}
	m.p("} as const;")
}

func (m *typescriptModule) typeOf(t *fieldType) string {
	switch t.kind {
	case kindString:
		return "string"
	case kindBytes:
		return "Uint8Array"
	case kindArray:
		return m.typeOf(t.elem) + "[]"
	case kindStruct:
		return m.of(t.name, typeName(t.name))
	}
	switch t.name {
	case "bool":
		return "boolean"
	case "topic_id":
		return "string"
	case "u64", "i64":
		return "bigint"
	}
	return "number"
}

func (m *typescriptModule) structure(l layout) {
	name := typeName(l.Name)
	m.p("")
	m.doc("", l.Doc)
	if len(l.fields()) == 0 && l.bulk() == nil {
		m.p("export type %s = Record<string, never>;", name)
	} else {
		m.p("export interface %s {", name)
		for _, f := range l.fields() {
			m.doc("  ", f.Doc)
			m.p("  %s%s: %s;", lowerCamel(f.Name), map[bool]string{true: "?"}[f.Tag != nil],
				m.typeOf(f.typ))
		}
		if blk := l.bulk(); blk != nil {
			m.doc("  ", blk.Doc)
			m.p("  %s: Uint8Array;", lowerCamel(blk.Name))
		}
		m.p("}")
	}
	m.read(l, name)
	m.write(l, name)
}

func (m *typescriptModule) read(l layout, name string) {
	m.p("\nexport function read%s(r: Reader): %s {", name, name)
	m.p("  const m: %s = {", name)
	for _, f := range l.Fields {
		m.p("    %s: %s,", lowerCamel(f.Name), m.readValue(f.typ, l.Name+"."+f.Name))
	}
	if blk := l.bulk(); blk != nil {
		m.p("    %s: new Uint8Array(),", lowerCamel(blk.Name))
	}
	m.p("  };")
	if len(l.Tagged) == 0 {
		m.p("  r.skipTags('%s');", l.Name)
	} else {
		m.p("  r.tags('%s', (tag) => {\n    switch (tag) {", l.Name)
		for _, f := range l.Tagged {
			m.p("      case %d:\n        m.%s = %s;\n        return true;", *f.Tag,
				lowerCamel(f.Name),
				m.readValue(f.typ, l.Name+"."+f.Name))
		}
		m.p("      default:\n        return false;\n    }\n  });")
	}
	if blk := l.bulk(); blk != nil {
		m.p("  m.%s = r.rest();", lowerCamel(blk.Name))
	}
	m.p("  return m;\n}")
}

// scalarMethod is what the hand-written readers and writers call a type of fixed size.
func scalarMethod(t *fieldType) string {
	switch {
	case t.kind == kindEnum, t.name == "command":
		return "u8"
	case t.name == "code":
		return "u16"
	case t.name == "topic_id":
		return "topicId"
	}
	return t.name
}

func (m *typescriptModule) readValue(t *fieldType, path string) string {
	switch t.kind {
	case kindString:
		return fmt.Sprintf("r.string('%s')", path)
	case kindBytes:
		return fmt.Sprintf("r.bytes('%s')", path)
	case kindArray:
		return fmt.Sprintf("r.list('%s', %d, () => %s)", path, t.elem.bytesMin(),
			m.readValue(t.elem, path))
	case kindStruct:
		return m.of(t.name, "read"+typeName(t.name)) + "(r)"
	}
	return fmt.Sprintf("r.%s('%s')", scalarMethod(t), path)
}

func (m *typescriptModule) write(l layout, name string) {
	param := "m"
	if len(l.fields()) == 0 && l.bulk() == nil {
		param = "_m"
	}
	m.p("\nexport function write%s(w: Writer, %s: %s): void {", name, param, name)
	for _, f := range l.Fields {
		m.p("  %s;", m.writeValue(f.typ, "w", "m."+lowerCamel(f.Name)))
	}
	if len(l.Tagged) == 0 {
		m.p("  w.noTags();")
	} else {
		m.p("  const tags = new Tags();")
		for _, f := range l.Tagged {
			v := lowerCamel(f.Name)
			m.p("  const %s = m.%s;", v, v)
			present := v + " !== undefined"
			switch {
			case f.typ.kind == kindString, f.typ.kind == kindArray, f.typ.kind == kindBytes:
				present += " && " + v + ".length > 0"
			case f.typ.name == "bool":
				present = v + " === true"
			case f.typ.name == "u64", f.typ.name == "i64":
				present += " && " + v + " !== 0n"
			case f.typ.kind != kindStruct:
				present += " && " + v + " !== 0"
			}
			m.p("  if (%s) {\n    tags.add(%d, (t) => {\n      %s;\n    });\n  }", present, *f.Tag,
				m.writeValue(f.typ, "t", v))
		}
		m.p("  w.tags(tags);")
	}
	if blk := l.bulk(); blk != nil {
		m.p("  w.rest(m.%s);", lowerCamel(blk.Name))
	}
	m.p("}")
}

func (m *typescriptModule) writeValue(t *fieldType, w, v string) string {
	switch t.kind {
	case kindString:
		return fmt.Sprintf("%s.string(%s)", w, v)
	case kindBytes:
		return fmt.Sprintf("%s.bytes(%s)", w, v)
	case kindArray:
		return fmt.Sprintf("%s.list(%s, (x) => {\n    %s;\n  })", w, v,
			m.writeValue(t.elem, w, "x"))
	case kindStruct:
		return fmt.Sprintf("%s(%s, %s)", m.of(t.name, "write"+typeName(t.name)), w, v)
	}
	return fmt.Sprintf("%s.%s(%s)", w, scalarMethod(t), v)
}

func (m *typescriptModule) tables(s *schema) {
	m.p("\n/** The commands by number, with the versions that this client supports. */")
	m.p("export const commands = {")
	for _, versions := range s.versions() {
		c := versions[0]
		if !c.Reserved {
			m.p("  %s: { number: %d, versionMin: %d, versionMax: %d, served: %v },", c.Name,
				c.Number,
				c.Version, versions[len(versions)-1].Version, !c.Unserved)
		}
	}
	m.p("} as const;\n\n/** The error codes. Numbers are never reused. */\nexport const codes = {")
	for _, e := range s.errors {
		m.doc("  ", e.Doc)
		m.p("  %s: { number: %d, retriable: %v, text: %q },", e.Name, e.Number, e.Retriable, e.Text)
	}
	m.p("} as const;\n\n/** The codes whose cause can end without a change to the application. */")
	m.p("export const temporaryCodes: ReadonlySet<string> = new Set([")
	m.p("%s", strings.Join(s.temporaryCodes(func(name string) string { return `  "` + name + `",` }), "\n"))
	m.p("]);\n\n/** The codec of each message, keyed by its name in the golden vectors. */")
	m.p("export const messages = {")
	for _, pair := range s.messageNames() {
		name := typeName(pair[1])
		m.p("  %s: { read: %s, write: %s },", pair[0], m.of(pair[1], "read"+name),
			m.of(pair[1], "write"+name))
	}
	m.p("} as const;\n\n/** The request encoder and response decoder of each command that has a response. */")
	m.p("export const calls = {")
	for _, c := range s.commands {
		if c.Request == nil || c.Response == nil {
			continue
		}
		m.p("  %s: { command: %d, version: %d, write: write%s, read: read%s },",
			lowerCamel(strings.ToLower(c.Name)+c.suffix()), c.Number, c.Version,
			typeName(c.Request.Name), typeName(c.Response.Name))
	}
	m.p("} as const;")
}
