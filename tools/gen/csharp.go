package main

import (
	"fmt"
	"strings"
)

// csharpBackend makes a record per structure, in a namespace that holds nothing else. What they
// need by hand is in PulseMQ.Wire.
type csharpBackend struct{}

const csharpDir = "clients/dotnet/src/PulseMQ/Protocol/"

func (csharpBackend) name() string    { return "csharp" }
func (csharpBackend) pattern() string { return csharpDir + "*.cs" }

func (csharpBackend) files(s *schema, root string) ([]file, error) {
	var out []file
	emit := func(name string, c *csharpFile) {
		out = append(out, file{csharpDir + name + ".cs", c.source()})
	}
	structure := func(l layout) {
		c := &csharpFile{}
		c.structure(l)
		emit(typeName(l.Name), c)
	}
	for _, command := range s.commands {
		for _, e := range command.Enums {
			c := &csharpFile{}
			c.enum(e)
			emit(pascal(e.Name), c)
		}
		for _, l := range command.layouts() {
			structure(l)
		}
	}
	for _, st := range s.shared {
		structure(layout{structure: st})
	}
	c := &csharpFile{}
	c.tables(s)
	emit("Tables", c)
	return out, nil
}

// csharpFile gathers the source of one file.
type csharpFile struct{ body strings.Builder }

func (c *csharpFile) p(format string, args ...any) {
	fmt.Fprintf(&c.body, format, args...)
	c.body.WriteByte('\n')
}

func (c *csharpFile) source() []byte {
	using := "\n"
	if strings.Contains(c.body.String(), "Reader") {
		using = "\nusing PulseMQ.Wire;\n\n"
	}
	return []byte(generated("//") + using + "namespace PulseMQ.Protocol;\n" + c.body.String())
}

func (c *csharpFile) doc(indent, text string) {
	text = strings.NewReplacer("&", "&amp;", "<", "&lt;").Replace(text)
	if lines := wrap(text, 70); len(lines) == 1 {
		c.p("%s/// <summary>%s</summary>", indent, lines[0])
		return
	}
	c.p("%s/// <summary>", indent)
	for _, line := range wrap(text, 94-len(indent)) {
		c.p("%s/// %s", indent, line)
	}
	c.p("%s/// </summary>", indent)
}

func (c *csharpFile) enum(e *enum) {
	c.p("")
	c.doc("", e.Doc+" Unknown values are preserved.")
	c.p("public enum %s : byte\n{", pascal(e.Name))
	for i, v := range e.Values {
		if i > 0 {
			c.p("")
		}
		c.doc("    ", v.Doc)
		c.p("    %s = %d,", pascal(v.Name), v.Value)
	}
	c.p("}")
}

var csharpScalars = map[string]string{"bool": "bool", "u8": "byte", "u16": "ushort", "u32": "uint",
	"u64": "ulong", "i16": "short", "i32": "int", "i64": "long", "topic_id": "Guid", "code": "Code",
	"command": "byte"}

func csharpType(t *fieldType) string {
	switch t.kind {
	case kindString:
		return "string"
	case kindBytes:
		return "ReadOnlyMemory<byte>"
	case kindArray:
		return "IReadOnlyList<" + csharpType(t.elem) + ">"
	case kindStruct, kindEnum:
		return typeName(t.name)
	}
	return csharpScalars[t.name]
}

func csharpRead(t *fieldType, path string) string {
	switch t.kind {
	case kindString:
		return fmt.Sprintf("r.Text(%q)", path)
	case kindBytes:
		return fmt.Sprintf("r.Bytes(%q)", path)
	case kindArray:
		return fmt.Sprintf("r.List(%q, %d, () => %s)", path, t.elem.bytesMin(),
			csharpRead(t.elem, path))
	case kindStruct:
		return typeName(t.name) + ".Read(r)"
	case kindEnum:
		return fmt.Sprintf("(%s)r.U8(%q)", typeName(t.name), path)
	}
	if t.name == "code" {
		return fmt.Sprintf("(Code)r.U16(%q)", path)
	}
	return fmt.Sprintf("r.%s(%q)", pascal(rustMethod(t)), path)
}

func csharpWrite(t *fieldType, w, v string) string {
	switch t.kind {
	case kindString:
		return fmt.Sprintf("%s.Text(%s)", w, v)
	case kindBytes:
		return fmt.Sprintf("%s.Bytes(%s)", w, v)
	case kindArray:
		return fmt.Sprintf("%s.List(%s, x => %s)", w, v, csharpWrite(t.elem, w, "x"))
	case kindStruct:
		return fmt.Sprintf("%s.Write(%s)", v, w)
	case kindEnum:
		return fmt.Sprintf("%s.U8((byte)%s)", w, v)
	}
	if t.name == "code" {
		return fmt.Sprintf("%s.U16((ushort)%s)", w, v)
	}
	return fmt.Sprintf("%s.%s(%s)", w, pascal(rustMethod(t)), v)
}

func (c *csharpFile) structure(l layout) {
	name := typeName(l.Name)
	kind := map[bool]string{true: "IMessage", false: "IStructure"}[l.message != nil]
	c.p("")
	c.doc("", l.Doc)
	c.p("public sealed record %s : %s<%s>\n{", name, kind, name)
	for _, f := range l.Fields {
		c.doc("    ", f.Doc)
		c.p("    public required %s %s { get; init; }\n", csharpType(f.typ), pascal(f.Name))
	}
	for _, f := range l.Tagged {
		c.doc("    ", f.Doc)
		end := ""
		nullable := ""
		switch f.typ.kind {
		case kindStruct:
			nullable = "?"
		case kindString:
			end = ` = "";`
		case kindArray:
			end = " = [];"
		}
		c.p("    public %s%s %s { get; set; }%s\n", csharpType(f.typ), nullable, pascal(f.Name),
			end)
	}
	if blk := l.bulk(); blk != nil {
		c.doc("    ", blk.Doc)
		c.p("    public ReadOnlyMemory<byte> %s { get; set; }\n", pascal(blk.Name))
	}
	if l.message != nil {
		c.p("    /// <inheritdoc/>\n    public static byte Command => %d;\n", l.command.Number)
		c.p("    /// <inheritdoc/>\n    public static byte Version => %d;\n", l.command.Version)
		c.p("    /// <inheritdoc/>\n    public static bool Answer => %v;\n",
			l.message.role == "response" || l.message.IsResponse)
	}
	c.read(l, name)
	c.write(l)
	c.p("}")
}

func (c *csharpFile) read(l layout, name string) {
	c.p("    /// <inheritdoc/>\n    public static %s Read(Reader r)\n    {", name)
	if len(l.Fields) == 0 {
		c.p("        var m = new %s();", name)
	} else {
		c.p("        var m = new %s\n        {", name)
		for _, f := range l.Fields {
			c.p("            %s = %s,", pascal(f.Name), csharpRead(f.typ, l.Name+"."+f.Name))
		}
		c.p("        };")
	}
	if len(l.Tagged) == 0 {
		c.p("        r.SkipTags(%q);", l.Name)
	} else {
		c.p("        foreach (var tag in r.Tags(%q))\n        {\n            switch (tag)\n            {",
			l.Name)
		for _, f := range l.Tagged {
			c.p("                case %d:\n                    m.%s = %s;\n                    break;",
				*f.Tag,
				pascal(f.Name), csharpRead(f.typ, l.Name+"."+f.Name))
		}
		c.p("                default:\n                    r.Skip();\n                    break;")
		c.p("            }\n        }")
	}
	if blk := l.bulk(); blk != nil {
		c.p("        m.%s = r.Rest();", pascal(blk.Name))
	}
	c.p("        return m;\n    }\n")
}

func (c *csharpFile) write(l layout) {
	c.p("    /// <inheritdoc/>\n    public void Write(Writer w)\n    {")
	for _, f := range l.Fields {
		c.p("        %s;", csharpWrite(f.typ, "w", pascal(f.Name)))
	}
	if len(l.Tagged) == 0 {
		c.p("        w.NoTags();")
	} else {
		c.p("        var tags = new TagWriter();")
		for _, f := range l.Tagged {
			v := pascal(f.Name)
			present := v + " != 0"
			switch {
			case f.typ.kind == kindStruct:
				c.p("        if (%s is { } %s)\n        {\n            tags.Add(%d, t => %s);\n        }",
					v,
					lowerCamel(f.Name), *f.Tag, csharpWrite(f.typ, "t", lowerCamel(f.Name)))
				continue
			case f.typ.kind == kindArray:
				present = v + ".Count > 0"
			case f.typ.kind == kindString, f.typ.kind == kindBytes:
				present = v + ".Length > 0"
			case f.typ.name == "bool":
				present = v
			case f.typ.name == "topic_id":
				present = v + " != Guid.Empty"
			}
			c.p("        if (%s)\n        {\n            tags.Add(%d, t => %s);\n        }",
				present, *f.Tag,
				csharpWrite(f.typ, "t", v))
		}
		c.p("        w.Tags(tags);")
	}
	if blk := l.bulk(); blk != nil {
		c.p("        w.Rest(%s);", pascal(blk.Name))
	}
	c.p("    }")
}

func (c *csharpFile) tables(s *schema) {
	c.p("\n/// <summary>The error codes. Numbers are never reused.</summary>")
	c.p("public enum Code : ushort\n{")
	for i, e := range s.errors {
		if i > 0 {
			c.p("")
		}
		c.doc("    ", strings.ToUpper(e.Text[:1])+e.Text[1:]+". "+e.Doc)
		c.p("    %s = %d,", pascal(e.Name), e.Number)
	}
	c.p(`}

/// <summary>A command and the range of versions that this client supports.</summary>
public readonly record struct CommandInfo(string Name, byte Number, byte VersionMin, byte VersionMax, bool Served);

/// <summary>Lookup tables for commands, error codes and messages.</summary>
public static class Tables
{
    /// <summary>The commands in numeric order.</summary>
    public static IReadOnlyList<CommandInfo> Commands { get; } =
    [`)
	for _, versions := range s.versions() {
		if one := versions[0]; !one.Reserved {
			c.p("        new(%q, %d, %d, %d, %v),", one.Name, one.Number, one.Version,
				versions[len(versions)-1].Version, !one.Unserved)
		}
	}
	c.p(`    ];

    /// <summary>Whether the same request may succeed later. Unknown codes are not retriable.</summary>
    public static bool Retriable(Code code) => code is`)
	var retriable []string
	for _, e := range s.errors {
		if e.Retriable {
			retriable = append(retriable, "        Code."+pascal(e.Name))
		}
	}
	c.p("%s;", strings.Join(retriable, " or\n"))
	c.p(`
    /// <summary>Whether the error's cause can end without a change to the application.</summary>
    public static bool Temporary(Code code) => code is`)
	c.p("%s;", strings.Join(s.temporaryCodes(func(name string) string { return "        Code." + pascal(name) }), " or\n"))
	c.p(`
    /// <summary>Decodes and re-encodes a message, given its name in the golden vectors. For tests.</summary>
    public static ReadOnlyMemory<byte> Recode(string message, ReadOnlyMemory<byte> payload) => message switch
    {`)
	for _, pair := range s.messageNames() {
		c.p("        %q => Reader.Recode<%s>(payload),", pair[0], typeName(pair[1]))
	}
	c.p("        _ => throw new ArgumentException($\"no message {message}\", nameof(message)),\n    };\n}")
}
