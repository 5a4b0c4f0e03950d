package main

import (
	"fmt"
	"regexp"
	"sort"
	"strings"
)

// rustBackend makes a module per command with a struct per structure. What they need by hand is in
// wire.rs.
type rustBackend struct{}

const rustDir = "clients/rust/pulsemq-protocol/src/generated/"

func (rustBackend) name() string    { return "rust" }
func (rustBackend) pattern() string { return rustDir + "*.rs" }

func (rustBackend) files(s *schema, root string) ([]file, error) {
	var out []file
	var modules []string
	emit := func(name string, m *rustModule) {
		modules = append(modules, name)
		out = append(out, file{rustDir + name + ".rs", m.source()})
	}
	for _, c := range s.commands {
		m := &rustModule{}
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
	m := &rustModule{}
	for _, st := range s.shared {
		m.structure(layout{structure: st})
	}
	emit("shared", m)
	m = &rustModule{}
	m.tables(s)
	emit("tables", m)
	sort.Strings(modules)
	var b strings.Builder
	b.WriteString(generated("//"))
	for _, name := range modules {
		fmt.Fprintf(&b, "mod %s;\n", name)
	}
	b.WriteByte('\n')
	for _, name := range modules {
		fmt.Fprintf(&b, "pub use %s::*;\n", name)
	}
	out = append(out, file{rustDir + "mod.rs", []byte(b.String())})
	return out, nil
}

// rustModule gathers the source of one module.
type rustModule struct{ body strings.Builder }

func (m *rustModule) p(format string, args ...any) {
	fmt.Fprintf(&m.body, format, args...)
	m.body.WriteByte('\n')
}

func (m *rustModule) source() []byte {
	body := m.body.String()
	var b strings.Builder
	b.WriteString(generated("//"))
	var names []string
	for _, name := range []string{"Bytes", "BytesMut"} {
		if regexp.MustCompile(`(?m)^[^/\n]*[^:]\b` + name + `\b`).MatchString(body) {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(&b, "use bytes::{%s};\n\n", strings.Join(names, ", "))
	}
	// Names of other modules, all of which are public in the one above.
	if strings.Contains(body, "impl ") && strings.Contains(body, "Structure") {
		b.WriteString("#[allow(unused_imports)]\nuse super::*;\n")
		b.WriteString("#[allow(unused_imports)]\nuse crate::wire::{Malformed, Message, Put, Reader, Structure, Tags};\n")
	} else {
		b.WriteString("use super::*;\nuse crate::wire::{Malformed, recode_as};\n")
	}
	b.WriteString(body)
	return []byte(b.String())
}

func (m *rustModule) doc(indent, text string) {
	text = strings.NewReplacer("[", `\[`, "]", `\]`, "<", `\<`).Replace(text)
	for _, line := range wrap(text, 94-len(indent)) {
		m.p("%s/// %s", indent, line)
	}
}

func (m *rustModule) enum(e *enum) {
	name := pascal(e.Name)
	m.p("")
	m.doc("", e.Doc+" Unknown values are preserved.")
	m.p("#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]\npub struct %s(pub u8);\n",
		name)
	m.p("impl %s {", name)
	for _, v := range e.Values {
		m.doc("    ", v.Doc)
		m.p("    pub const %s: Self = Self(%d);", strings.ToUpper(v.Name), v.Value)
	}
	m.p("}")
}

func rustType(t *fieldType) string {
	switch t.kind {
	case kindString:
		return "String"
	case kindBytes:
		return "Bytes"
	case kindArray:
		return "Vec<" + rustType(t.elem) + ">"
	case kindStruct, kindEnum:
		return typeName(t.name)
	}
	switch t.name {
	case "topic_id":
		return "[u8; 16]"
	case "code":
		return "Code"
	case "command":
		return "u8"
	}
	return t.name
}

func (m *rustModule) structure(l layout) {
	name := typeName(l.Name)
	m.p("")
	m.doc("", l.Doc)
	m.p("#[derive(Clone, Debug, Default, PartialEq, Eq)]\npub struct %s {", name)
	for _, f := range l.fields() {
		m.doc("    ", f.Doc)
		kind := rustType(f.typ)
		if f.Tag != nil && f.typ.kind == kindStruct {
			kind = "Option<" + kind + ">"
		}
		m.p("    pub %s: %s,", f.Name, kind)
	}
	if blk := l.bulk(); blk != nil {
		m.doc("    ", blk.Doc)
		m.p("    pub %s: Bytes,", blk.Name)
	}
	m.p("}\n\nimpl Structure for %s {", name)
	m.read(l)
	m.write(l)
	m.p("}")
	if l.message != nil {
		m.p("\nimpl Message for %s {", name)
		m.p("    const COMMAND: u8 = %d;\n    const VERSION: u8 = %d;\n    const ANSWER: bool = %v;\n}",
			l.command.Number, l.command.Version, l.message.role == "response" || l.message.IsResponse)
	}
	if l.message != nil && l.message.role == "request" && l.command.Response != nil {
		m.p("\nimpl crate::Request for %s {\n    type Response = %s;\n}", name,
			typeName(l.command.Response.Name))
	}
}

func (m *rustModule) read(l layout) {
	m.p("    fn read(r: &mut Reader) -> Result<Self, Malformed> {")
	mut := ""
	if len(l.Tagged) > 0 || l.bulk() != nil {
		mut = "mut "
	}
	m.p("        let %sm = Self {", mut)
	for _, f := range l.Fields {
		m.p("            %s: %s,", f.Name, rustRead(f.typ, "r", l.Name+"."+f.Name))
	}
	if mut != "" {
		m.p("            ..Self::default()")
	}
	m.p("        };")
	if len(l.Tagged) == 0 {
		m.p("        r.skip_tags(%q)?;", l.Name)
	} else {
		m.p("        r.tags(%q, |tag, r| {\n            match tag {", l.Name)
		for _, f := range l.Tagged {
			value := rustRead(f.typ, "r", l.Name+"."+f.Name)
			if f.typ.kind == kindStruct {
				value = "Some(" + value + ")"
			}
			m.p("                %d => m.%s = %s,", *f.Tag, f.Name, value)
		}
		m.p("                _ => r.skip(),\n            }\n            Ok(())\n        })?;")
	}
	if blk := l.bulk(); blk != nil {
		m.p("        m.%s = r.rest();", blk.Name)
	}
	m.p("        Ok(m)\n    }\n")
}

func rustRead(t *fieldType, r, path string) string {
	switch t.kind {
	case kindString:
		return fmt.Sprintf("%s.string(%q)?", r, path)
	case kindBytes:
		return fmt.Sprintf("%s.bytes(%q)?", r, path)
	case kindStruct:
		return fmt.Sprintf("%s::read(%s)?", typeName(t.name), r)
	case kindEnum:
		return fmt.Sprintf("%s(%s.u8(%q)?)", typeName(t.name), r, path)
	case kindArray:
		item := "|r| Ok(" + rustRead(t.elem, "r", path) + ")"
		if t.elem.kind == kindStruct {
			item = typeName(t.elem.name) + "::read"
		} else if call, plain := strings.CutSuffix(rustRead(t.elem, "r", path), "?"); plain {
			item = "|r| " + call
		}
		return fmt.Sprintf("%s.list(%q, %d, %s)?", r, path, t.elem.bytesMin(), item)
	}
	if t.name == "code" {
		return fmt.Sprintf("Code(%s.u16(%q)?)", r, path)
	}
	return fmt.Sprintf("%s.%s(%q)?", r, rustMethod(t), path)
}

func rustMethod(t *fieldType) string {
	if t.name == "topic_id" {
		return "topic_id"
	}
	return scalarMethod(t)
}

func (m *rustModule) write(l layout) {
	m.p("    fn write(&self, b: &mut BytesMut) {")
	for _, f := range l.Fields {
		m.p("        %s;", rustWrite(f.typ, "b", "self."+f.Name))
	}
	if len(l.Tagged) == 0 {
		m.p("        b.put_no_tags();")
	} else {
		m.p("        let mut tags = Tags::default();")
		for _, f := range l.Tagged {
			v := "self." + f.Name
			switch {
			case f.typ.kind == kindStruct:
				m.p("        if let Some(x) = &%s {", v)
				v = "x"
			case f.typ.kind == kindString, f.typ.kind == kindBytes, f.typ.kind == kindArray:
				m.p("        if !%s.is_empty() {", v)
			case f.typ.name == "bool":
				m.p("        if %s {", v)
			default:
				m.p("        if %s != %s::default() {", v,
					strings.Replace(rustType(f.typ), "[u8; 16]",
						"<[u8; 16]>", 1))
			}
			m.p("            tags.add(%d, |b| %s);\n        }", *f.Tag, rustWrite(f.typ, "b", v))
		}
		m.p("        b.put_tags(&tags);")
	}
	if blk := l.bulk(); blk != nil {
		m.p("        b.extend_from_slice(&self.%s);", blk.Name)
	}
	m.p("    }")
}

func rustWrite(t *fieldType, b, v string) string {
	switch t.kind {
	case kindString:
		return fmt.Sprintf("%s.put_sized(%s.as_bytes())", b, v)
	case kindBytes:
		return fmt.Sprintf("%s.put_sized(&%s)", b, v)
	case kindStruct:
		return fmt.Sprintf("%s.write(%s)", v, b)
	case kindEnum:
		return fmt.Sprintf("%s.put_number(%s.0)", b, v)
	case kindArray:
		item := rustWrite(t.elem, "b", "x")
		if t.elem.kind == kindScalar && t.elem.name != "code" {
			item = strings.Replace(item, "(x)", "(*x)", 1)
		}
		return fmt.Sprintf("%s.put_list(&%s, |b, x| %s)", b, v, item)
	}
	switch t.name {
	case "code":
		v += ".0"
	case "topic_id":
		return fmt.Sprintf("%s.extend_from_slice(%s.as_slice())", b, v)
	case "bool":
		v = "u8::from(" + v + ")"
	}
	return fmt.Sprintf("%s.put_number(%s)", b, v)
}

func (m *rustModule) tables(s *schema) {
	m.p(`
/// A command that this crate supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Command {
    /// The name in the protocol reference.
    pub name: &'static str,
    /// The command number, without the response bit.
    pub number: u8,
    /// The lowest version.
    pub version_min: u8,
    /// The highest version.
    pub version_max: u8,
    /// Whether brokers implement the command.
    pub served: bool,
}

/// The commands in numeric order.
pub const COMMANDS: &[Command] = &[`)
	for _, versions := range s.versions() {
		if c := versions[0]; !c.Reserved {
			m.p("    Command { name: %q, number: %d, version_min: %d, version_max: %d, served: %v },",
				c.Name, c.Number, c.Version, versions[len(versions)-1].Version, !c.Unserved)
		}
	}
	m.p(`];

/// An error code. Unknown codes are preserved and are not retriable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Code(pub u16);

impl Code {`)
	for _, e := range s.errors {
		m.doc("    ", strings.ToUpper(e.Text[:1])+e.Text[1:]+". "+e.Doc)
		m.p("    pub const %s: Self = Self(%d);", e.Name, e.Number)
	}
	m.p("\n    /// Its name, whether the same request may succeed later, and what it means.")
	m.p("    pub fn info(self) -> Option<(&'static str, bool, &'static str)> {\n        Some(match self {")
	for _, e := range s.errors {
		m.p("            Self::%s => (%q, %v, %q),", e.Name, e.Name, e.Retriable, e.Text)
	}
	m.p("            _ => return None,\n        })\n    }")
	m.p("\n    /// Whether the error's cause can end without a change to the application.")
	m.p("    pub fn is_temporary(self) -> bool {\n        matches!(\n            self,\n            %s\n        )\n    }\n}",
		strings.Join(s.temporaryCodes(func(name string) string { return "Self::" + name }), "\n                | "))
	m.p(`
/// Decodes and re-encodes a message, given its name in the golden vectors. For tests.
#[doc(hidden)]
pub fn recode(name: &str, payload: bytes::Bytes) -> Option<Result<bytes::Bytes, Malformed>> {
    Some(match name {`)
	for _, pair := range s.messageNames() {
		m.p("        %q => recode_as::<%s>(payload),", pair[0], typeName(pair[1]))
	}
	m.p("        _ => return None,\n    })\n}")
}
