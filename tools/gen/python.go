package main

import (
	"fmt"
	"sort"
	"strings"
)

// pythonBackend makes a module per command with a class per structure. Fields of fixed size that
// lie side by side are packed and unpacked in one call: Python pays for calls, not for bytes. What
// the modules need by hand is in _wire.py.
type pythonBackend struct{}

const pythonDir = "clients/python/src/pulsemq/_protocol/"

func (pythonBackend) name() string    { return "python" }
func (pythonBackend) pattern() string { return pythonDir + "*.py" }

func (pythonBackend) files(s *schema, root string) ([]file, error) {
	homes := map[string]string{} // modules of structures
	for _, st := range s.shared {
		homes[st.Name] = "shared"
	}
	for _, c := range s.commands {
		for _, l := range c.layouts() {
			homes[l.Name] = c.file
		}
	}
	var out []file
	emit := func(name string, m *pythonModule) {
		out = append(out, file{pythonDir + name + ".py", m.source(homes, name)})
	}
	for _, c := range s.commands {
		m := &pythonModule{}
		for _, e := range c.Enums {
			m.enum(e)
		}
		for _, l := range c.layouts() {
			m.structure(l)
		}
		if len(m.layouts) > 0 || m.body.Len() > 0 {
			emit(c.file, m)
		}
	}
	m := &pythonModule{}
	for _, st := range s.shared {
		l := layout{structure: st}
		for _, c := range s.commands {
			for _, message := range c.messages() {
				if message.Struct == st.Name { // ERROR's answer is a structure that others hold too
					l.command, l.message = c, message
				}
			}
		}
		m.structure(l)
	}
	emit("shared", m)
	m = &pythonModule{}
	m.tables(s)
	emit("tables", m)
	out = append(out, file{pythonDir + "__init__.py",
		[]byte(generated("#") + `"""The protocol's messages, as docs/protocol describes them."""` +
			"\n")})
	return out, nil
}

// pythonModule gathers the source of one module.
type pythonModule struct {
	body    strings.Builder
	layouts []string        // formats of struct, in the order of their names
	used    map[string]bool // structures of any module
	wire    map[string]bool // names of _wire
}

func (m *pythonModule) p(format string, args ...any) {
	fmt.Fprintf(&m.body, format, args...)
	m.body.WriteByte('\n')
}

func (m *pythonModule) need(name string) string {
	if m.wire == nil {
		m.wire = map[string]bool{}
	}
	m.wire[name] = true
	return name
}

func (m *pythonModule) source(homes map[string]string, self string) []byte {
	var b strings.Builder
	b.WriteString(generated("#"))
	if len(m.layouts) > 0 {
		b.WriteString("from struct import Struct\n\n")
	}
	from := map[string][]string{}
	for name := range m.used {
		if home := homes[name]; home != self {
			from["pulsemq._protocol."+home] = append(from["pulsemq._protocol."+home],
				typeName(name))
		}
	}
	for name := range m.wire {
		from["pulsemq._wire"] = append(from["pulsemq._wire"], name)
	}
	var modules []string
	for module := range from {
		modules = append(modules, module)
	}
	sort.Strings(modules)
	for _, module := range modules {
		// constants, classes, functions: as the linter sorts them
		names := from[module]
		sort.Slice(names, func(i, j int) bool {
			a, b := names[i], names[j]
			if lower(a) != lower(b) {
				return lower(b)
			}
			return a < b
		})
		fmt.Fprintf(&b, "from %s import %s\n", module, strings.Join(names, ", "))
	}
	if len(m.layouts) > 0 && len(modules) > 0 {
		b.WriteByte('\n')
	}
	for i, format := range m.layouts {
		fmt.Fprintf(&b, "_L%d = Struct(\">%s\")\n", i, format)
	}
	b.WriteString(m.body.String())
	return []byte(b.String())
}

func lower(name string) bool { return name[0] >= 'a' }

// layout is the name of a packed run of fields.
func (m *pythonModule) layout(format string) string {
	for i, known := range m.layouts {
		if known == format {
			return fmt.Sprintf("_L%d", i)
		}
	}
	m.layouts = append(m.layouts, format)
	return fmt.Sprintf("_L%d", len(m.layouts)-1)
}

// doc is a docstring: a text, and what is to be said of each name.
func (m *pythonModule) doc(indent, text string, names [][2]string) {
	lines := wrap(strings.ReplaceAll(text, `\`, `\\`), 92-len(indent))
	for i, line := range lines {
		start, end := indent, ""
		if i == 0 {
			start += `"""`
		}
		if i == len(lines)-1 && len(names) == 0 {
			end = `"""`
		}
		m.p("%s%s%s", start, line, end)
	}
	if len(names) == 0 {
		return
	}
	m.p("")
	for _, n := range names {
		for i, line := range wrap(n[0]+": "+strings.ReplaceAll(n[1], `\`, `\\`), 88-len(indent)) {
			if i > 0 {
				line = "    " + line
			}
			m.p("%s%s", indent, line)
		}
	}
	m.p(`%s"""`, indent)
}

func (m *pythonModule) enum(e *enum) {
	m.p("\n\nclass %s:", pascal(e.Name))
	var names [][2]string
	for _, v := range e.Values {
		names = append(names, [2]string{strings.ToUpper(v.Name), v.Doc})
	}
	m.doc("    ", e.Doc+" Unknown values are preserved as numbers.", names)
	m.p("")
	for _, v := range e.Values {
		m.p("    %s = %d", strings.ToUpper(v.Name), v.Value)
	}
}

// pythonFormats are the codes of module struct for what has a fixed size.
var pythonFormats = map[string]string{"u8": "B", "u16": "H", "u32": "I", "u64": "Q", "i16": "h",
	"i32": "i", "i64": "q", "topic_id": "16s", "code": "H", "command": "B"}

// pythonFormat is that of a type; empty for one that is read by itself.
func pythonFormat(t *fieldType) string {
	switch t.kind {
	case kindEnum:
		return "B"
	case kindScalar:
		return pythonFormats[t.name]
	}
	return ""
}

func (m *pythonModule) typeOf(t *fieldType) string {
	switch t.kind {
	case kindString:
		return "str"
	case kindBytes:
		return m.need("Data")
	case kindArray:
		return "list[" + m.typeOf(t.elem) + "]"
	case kindStruct:
		if m.used == nil {
			m.used = map[string]bool{}
		}
		m.used[t.name] = true
		return typeName(t.name)
	}
	switch t.name {
	case "bool":
		return "bool"
	case "topic_id":
		return "bytes"
	}
	return "int"
}

func (m *pythonModule) structure(l layout) {
	base := m.need(map[bool]string{true: "Message", false: "Structure"}[l.message != nil])
	m.p("\n\nclass %s(%s):", typeName(l.Name), base)
	var names [][2]string
	var slots, params []string
	for _, f := range l.fields() {
		names = append(names, [2]string{f.Name, f.Doc})
		slots = append(slots, f.Name)
		param := f.Name + ": " + m.typeOf(f.typ)
		if f.Tag != nil {
			param += pythonDefault(f.typ)
		}
		params = append(params, param)
	}
	if blk := l.bulk(); blk != nil {
		names = append(names, [2]string{blk.Name, blk.Doc})
		slots = append(slots, blk.Name)
		param := blk.Name + ": " + m.need("Data")
		if len(l.Tagged) > 0 {
			param += ` = b""`
		}
		params = append(params, param)
	}
	m.doc("    ", l.Doc, names)
	m.p("")
	if len(slots) == 0 {
		m.p("    __slots__ = ()")
	} else {
		m.p("    __slots__ = (")
		for _, slot := range slots {
			m.p("        %q,", slot)
		}
		m.p("    )")
	}
	if l.message != nil {
		m.p("    COMMAND = %d", l.command.Number)
		m.p("    VERSION = %d", l.command.Version)
		m.p("    ANSWER = %s", pythonBool(l.message.role == "response" || l.message.IsResponse))
	}
	if len(params) > 0 {
		m.p("\n    def __init__(\n        self,\n        %s,\n    ) -> None:",
			strings.Join(params, ",\n        "))
		for _, slot := range slots {
			m.p("        self.%s = %s", slot, slot)
		}
	}
	m.read(l, slots)
	m.write(l)
}

func pythonBool(v bool) string { return map[bool]string{true: "True", false: "False"}[v] }

func pythonDefault(t *fieldType) string {
	switch t.kind {
	case kindStruct:
		return " | None = None"
	case kindArray: // a list as a default would be shared
		return " | None = None"
	case kindString:
		return ` = ""`
	case kindBytes:
		return ` = b""`
	}
	return map[string]string{"bool": " = False", "topic_id": " = bytes(16)"}[t.name] +
		map[bool]string{true: " = 0"}[t.name != "bool" && t.name != "topic_id"]
}

// runs splits fields where one begins that is read by itself.
func pythonRuns(fields []*field) [][]*field {
	var runs [][]*field
	for i, f := range fields {
		if i > 0 && pythonFormat(f.typ) != "" && pythonFormat(fields[i-1].typ) != "" {
			runs[len(runs)-1] = append(runs[len(runs)-1], f)
			continue
		}
		runs = append(runs, []*field{f})
	}
	return runs
}

func runFormat(run []*field) string {
	var b strings.Builder
	for _, f := range run {
		b.WriteString(pythonFormat(f.typ))
	}
	return b.String()
}

func (m *pythonModule) read(l layout, slots []string) {
	m.p("\n    @classmethod\n    def read(cls, r: %s) -> %s:", m.need("Reader"), typeName(l.Name))
	for _, run := range pythonRuns(l.Fields) {
		if format := runFormat(run); format != "" && len(run) > 1 {
			var names []string
			for _, f := range run {
				names = append(names, f.Name)
			}
			targets := strings.Join(names, ", ")
			if len(targets) > 60 {
				targets = "(\n            " + strings.Join(names, ",\n            ") +
					",\n        )"
			}
			m.p("        %s = r.unpack(%s, %q)", targets, m.layout(format), l.Name+"."+run[0].Name)
			continue
		}
		m.p("        %s = %s", run[0].Name, m.readValue(run[0].typ, l.Name+"."+run[0].Name))
	}
	for _, f := range l.Tagged {
		kind := m.typeOf(f.typ)
		m.p("        %s: %s%s", f.Name, kind, pythonDefault(f.typ))
	}
	if len(l.Tagged) == 0 {
		m.p("        r.skip_tags(%q)", l.Name)
	} else {
		m.p("        for tag in r.tags(%q):", l.Name)
		for i, f := range l.Tagged {
			m.p("            %s tag == %d:", map[bool]string{true: "if", false: "elif"}[i == 0],
				*f.Tag)
			m.p("                %s = %s", f.Name, m.readValue(f.typ, l.Name+"."+f.Name))
		}
		m.p("            else:\n                r.skip_value()")
	}
	if blk := l.bulk(); blk != nil {
		m.p("        %s = r.rest()", blk.Name)
	}
	if len(slots) < 4 {
		m.p("        return cls(%s)", strings.Join(slots, ", "))
		return
	}
	m.p("        return cls(\n            %s,\n        )", strings.Join(slots, ",\n            "))
}

func (m *pythonModule) readValue(t *fieldType, path string) string {
	switch t.kind {
	case kindString:
		return fmt.Sprintf("r.text(%q)", path)
	case kindBytes:
		return fmt.Sprintf("r.bytes(%q)", path)
	case kindStruct:
		m.typeOf(t)
		return typeName(t.name) + ".read(r)"
	case kindArray:
		return fmt.Sprintf("[%s for _ in range(r.count(%q, %d))]", m.readValue(t.elem, path), path,
			t.elem.bytesMin())
	}
	if t.name == "bool" {
		return fmt.Sprintf("r.bool(%q)", path)
	}
	return fmt.Sprintf("r.one(%s, %q)", m.layout(pythonFormat(t)), path)
}

func (m *pythonModule) write(l layout) {
	m.p("\n    def write(self, b: bytearray) -> None:")
	for _, run := range pythonRuns(l.Fields) {
		format := runFormat(run)
		if format == "" {
			m.writeValue("        ", "b", run[0].typ, "self."+run[0].Name)
			continue
		}
		var values []string
		for _, f := range run {
			values = append(values, "self."+f.Name)
		}
		if len(values) < 4 {
			m.p("        b += %s.pack(%s)", m.layout(format), strings.Join(values, ", "))
			continue
		}
		m.p("        b += %s.pack(\n            %s,\n        )", m.layout(format),
			strings.Join(values, ",\n            "))
	}
	if len(l.Tagged) == 0 {
		m.p("        b.append(0)")
	} else {
		m.p("        tags = %s()", m.need("TagWriter"))
		for _, f := range l.Tagged {
			v := "self." + f.Name
			present := v
			switch {
			case f.typ.kind == kindStruct:
				present += " is not None"
			case f.typ.name == "topic_id":
				present += " != bytes(16)"
			}
			m.p("        if %s:\n            value = bytearray()", present)
			m.writeValue("            ", "value", f.typ, v)
			m.p("            tags.add(%d, value)", *f.Tag)
		}
		m.p("        tags.end(b)")
	}
	if blk := l.bulk(); blk != nil {
		m.p("        b += self.%s", blk.Name)
	}
}

func (m *pythonModule) writeValue(indent, b string, t *fieldType, v string) {
	switch t.kind {
	case kindString:
		m.p("%s%s(%s, %s.encode())", indent, m.need("put_bytes"), b, v)
	case kindBytes:
		m.p("%s%s(%s, %s)", indent, m.need("put_bytes"), b, v)
	case kindStruct:
		m.p("%s%s.write(%s)", indent, v, b)
	case kindArray:
		m.p("%s%s(%s, len(%s))", indent, m.need("put_uvarint"), b, v)
		item := "a_" + strings.TrimPrefix(v, "self.") // one name would have to have one type
		m.p("%sfor %s in %s:", indent, item, v)
		m.writeValue(indent+"    ", b, t.elem, item)
	default:
		if t.name == "bool" {
			m.p("%s%s.append(%s)", indent, b, v)
			return
		}
		m.p("%s%s += %s.pack(%s)", indent, b, m.layout(pythonFormat(t)), v)
	}
}

// tables are the commands, the errors and the topic settings, and the messages by the names that
// the golden vectors have for them.
func (m *pythonModule) tables(s *schema) {
	m.p("\n\nclass Command:")
	m.doc("    ", "The commands by number.", nil)
	m.p("")
	for _, versions := range s.versions() {
		m.p("    %s = %d", versions[0].Name, versions[0].Number)
	}
	m.p("\n\nclass Code:")
	var names [][2]string
	for _, e := range s.errors {
		names = append(names, [2]string{e.Name,
			strings.ToUpper(e.Text[:1]) + e.Text[1:] + ". " + e.Doc})
	}
	m.doc("    ", "The error codes. Numbers are never reused.", names)
	m.p("")
	for _, e := range s.errors {
		m.p("    %s = %d", e.Name, e.Number)
	}
	m.p("\n\n# Each code's name, whether the same request may succeed later, and what it means.")
	m.p("CODES: dict[int, tuple[str, bool, str]] = {")
	for _, e := range s.errors {
		m.p("    %d: (%q, %s, %q),", e.Number, e.Name, pythonBool(e.Retriable), e.Text)
	}
	m.p("}\n\n# The codes whose cause can end without a change to the application.")
	m.p("TEMPORARY: set[int] = {")
	m.p("%s", strings.Join(s.temporaryCodes(func(name string) string { return "    Code." + name + "," }), "\n"))
	m.p("}\n\n# The commands that brokers implement, with the versions that this client supports.")
	m.p("SERVED: tuple[tuple[int, int, int], ...] = (")
	for _, versions := range s.versions() {
		if c := versions[0]; !c.Reserved && !c.Unserved {
			m.p("    (%d, %d, %d),", c.Number, c.Version, versions[len(versions)-1].Version)
		}
	}
	m.p(")\n\n# The messages by their names in the golden vectors.")
	m.p("MESSAGES: dict[str, type[%s]] = {", m.need("Message"))
	for _, pair := range s.messageNames() {
		m.p("    %q: %s,", pair[0], m.typeOf(&fieldType{kind: kindStruct, name: pair[1]}))
	}
	m.p("}")
}
