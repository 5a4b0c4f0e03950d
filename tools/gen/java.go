package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// javaBackend makes a record per structure, in a package that holds nothing else. What they need by
// hand is in io.pulsemq.wire.
type javaBackend struct{}

const javaDir = "clients/java/client/src/main/java/io/pulsemq/protocol/"

func (javaBackend) name() string    { return "java" }
func (javaBackend) pattern() string { return javaDir + "*.java" }

func (javaBackend) files(s *schema, root string) ([]file, error) {
	var out []file
	emit := func(name string, j *javaFile) {
		out = append(out, file{javaDir + name + ".java", j.source()})
	}
	structure := func(l layout) {
		j := &javaFile{}
		j.structure(l)
		emit(typeName(l.Name), j)
	}
	for _, c := range s.commands {
		for _, e := range c.Enums {
			j := &javaFile{}
			j.enum(e)
			emit(pascal(e.Name), j)
		}
		for _, l := range c.layouts() {
			structure(l)
		}
	}
	for _, st := range s.shared {
		structure(layout{structure: st})
	}
	j := &javaFile{}
	j.commands(s)
	emit("Command", j)
	j = &javaFile{}
	j.codes(s)
	emit("Code", j)
	j = &javaFile{}
	j.messages(s)
	emit("Messages", j)
	return out, nil
}

// javaFile gathers the source of one file.
type javaFile struct{ body strings.Builder }

func (j *javaFile) p(format string, args ...any) {
	fmt.Fprintf(&j.body, format, args...)
	j.body.WriteByte('\n')
}

func (j *javaFile) source() []byte {
	body := j.body.String()
	var code strings.Builder // without comments, which name types too
	for line := range strings.Lines(body) {
		if text := strings.TrimSpace(line); !strings.HasPrefix(text, "*") &&
			!strings.HasPrefix(text, "/*") {
			code.WriteString(line)
		}
	}
	var b strings.Builder
	b.WriteString(generated("//") + "package io.pulsemq.protocol;\n\n")
	for _, name := range []string{"io.pulsemq.wire.Reader", "io.pulsemq.wire.Tags",
		"io.pulsemq.wire.Writer", "java.nio.ByteBuffer", "java.util.List", "java.util.Map",
		"java.util.UUID", "java.util.function.BiConsumer", "java.util.function.Function"} {
		class := name[strings.LastIndexByte(name, '.')+1:]
		if regexp.MustCompile(`\b` + class + `\b`).MatchString(code.String()) {
			b.WriteString("import " + name + ";\n")
		}
	}
	if strings.Contains(b.String(), "import ") {
		b.WriteByte('\n')
	}
	b.WriteString(body)
	return []byte(b.String())
}

func (j *javaFile) doc(indent, text string, params [][2]string) {
	escape := func(s string) string {
		return strings.NewReplacer("&", "&amp;", "<", "&lt;", "*/", "*&#47;", "@",
			"&#64;").Replace(s)
	}
	if lines := wrap(escape(text), 90-len(indent)); len(lines) == 1 && len(params) == 0 {
		j.p("%s/** %s */", indent, lines[0])
		return
	}
	j.p("%s/**", indent)
	for _, line := range wrap(escape(text), 94-len(indent)) {
		j.p("%s * %s", indent, line)
	}
	for i, param := range params {
		if i == 0 {
			j.p("%s *", indent)
		}
		for i, line := range wrap("@param "+param[0]+" "+escape(param[1]), 90-len(indent)) {
			if i > 0 {
				line = "    " + line
			}
			j.p("%s * %s", indent, line)
		}
	}
	j.p("%s */", indent)
}

func (j *javaFile) enum(e *enum) {
	j.doc("", e.Doc+" Unknown values are preserved as numbers.", nil)
	j.p("public final class %s {\n  private %s() {}", pascal(e.Name), pascal(e.Name))
	for _, v := range e.Values {
		j.p("")
		j.doc("  ", v.Doc, nil)
		j.p("  public static final int %s = %d;", strings.ToUpper(v.Name), v.Value)
	}
	j.p("}")
}

// javaType is the type of a field, or of the items of a list, which are objects.
func javaType(t *fieldType, item bool) string {
	kind := "int"
	switch {
	case t.kind == kindString:
		return "String"
	case t.kind == kindBytes:
		return "ByteBuffer"
	case t.kind == kindArray:
		return "List<" + javaType(t.elem, true) + ">"
	case t.kind == kindStruct:
		return typeName(t.name)
	case t.name == "topic_id":
		return "UUID"
	case t.name == "bool":
		kind = "boolean"
	case t.name == "u32", t.name == "u64", t.name == "i64":
		kind = "long"
	}
	if item {
		return map[string]string{"int": "Integer", "boolean": "Boolean", "long": "Long"}[kind]
	}
	return kind
}

func javaZero(t *fieldType) string {
	switch t.kind {
	case kindStruct:
		return "null"
	case kindString:
		return `""`
	case kindBytes:
		return "ByteBuffer.allocate(0)"
	case kindArray:
		return "List.of()"
	}
	return map[string]string{"int": "0", "long": "0", "boolean": "false",
		"UUID": "new UUID(0, 0)"}[javaType(t, false)]
}

func javaPresent(t *fieldType, v string) string {
	switch {
	case t.kind == kindStruct:
		return v + " != null"
	case t.kind == kindString, t.kind == kindArray:
		return "!" + v + ".isEmpty()"
	case t.kind == kindBytes:
		return v + ".hasRemaining()"
	case t.name == "bool":
		return v
	case t.name == "topic_id":
		return "!" + v + ".equals(new UUID(0, 0))"
	}
	return v + " != 0"
}

func javaRead(t *fieldType, path string) string {
	switch t.kind {
	case kindString:
		return fmt.Sprintf("r.string(%q)", path)
	case kindBytes:
		return fmt.Sprintf("r.bytes(%q)", path)
	case kindArray:
		return fmt.Sprintf("r.list(%q, %d, () -> %s)", path, t.elem.bytesMin(),
			javaRead(t.elem, path))
	case kindStruct:
		return typeName(t.name) + ".read(r)"
	}
	return fmt.Sprintf("r.%s(%q)", scalarMethod(t), path)
}

func javaWrite(t *fieldType, w, v string) string {
	switch t.kind {
	case kindString:
		return fmt.Sprintf("%s.string(%s)", w, v)
	case kindBytes:
		return fmt.Sprintf("%s.bytes(%s)", w, v)
	case kindArray:
		return fmt.Sprintf("%s.list(%s, x -> %s)", w, v, javaWrite(t.elem, w, "x"))
	case kindStruct:
		return fmt.Sprintf("%s.write(%s)", v, w)
	}
	return fmt.Sprintf("%s.%s(%s)", w, scalarMethod(t), v)
}

func (j *javaFile) structure(l layout) {
	name := typeName(l.Name)
	var docs [][2]string
	var params, args []string
	for _, f := range l.fields() {
		docs = append(docs, [2]string{lowerCamel(f.Name), f.Doc})
		params = append(params, "\n    "+javaType(f.typ, false)+" "+lowerCamel(f.Name))
		args = append(args, lowerCamel(f.Name))
	}
	if blk := l.bulk(); blk != nil {
		docs = append(docs, [2]string{lowerCamel(blk.Name), blk.Doc})
		params = append(params, "\n    ByteBuffer "+lowerCamel(blk.Name))
		args = append(args, "r.rest()")
	}
	j.doc("", l.Doc, docs)
	j.p("public record %s(%s) {", name, strings.Join(params, ","))
	j.optionalFields(l, params)
	j.p("  /** Reads the structure; fields of bytes are slices of what is read. */")
	j.p("  public static %s read(Reader r) {", name)
	for _, f := range l.Fields {
		j.p("    %s %s = %s;", javaType(f.typ, false), lowerCamel(f.Name),
			javaRead(f.typ, l.Name+"."+f.Name))
	}
	for _, f := range l.Tagged {
		j.p("    %s %s = %s;", javaType(f.typ, false), lowerCamel(f.Name), javaZero(f.typ))
	}
	if len(l.Tagged) == 0 {
		j.p("    r.skipTags(%q);", l.Name)
	} else {
		j.p("    for (Reader.TaggedFields tags = r.tags(%q); tags.next(); ) {", l.Name)
		j.p("      switch (tags.tag()) {")
		for _, f := range l.Tagged {
			j.p("        case %d -> %s = %s;", *f.Tag, lowerCamel(f.Name),
				javaRead(f.typ, l.Name+"."+f.Name))
		}
		j.p("        default -> tags.skip();\n      }\n    }")
	}
	j.p("    return new %s(%s);\n  }\n", name, strings.Join(args, ", "))
	j.p("  /** Writes the structure. */\n  public void write(Writer w) {")
	for _, f := range l.Fields {
		j.p("    %s;", javaWrite(f.typ, "w", lowerCamel(f.Name)))
	}
	if len(l.Tagged) == 0 {
		j.p("    w.noTags();")
	} else {
		j.p("    Tags tags = new Tags();")
		for _, f := range l.Tagged {
			v := lowerCamel(f.Name)
			j.p("    if (%s) {\n      tags.add(%d, t -> %s);\n    }", javaPresent(f.typ, v), *f.Tag,
				javaWrite(f.typ, "t", v))
		}
		j.p("    w.tags(tags);")
	}
	if blk := l.bulk(); blk != nil {
		j.p("    w.rest(%s);", lowerCamel(blk.Name))
	}
	j.p("  }\n}")
}

// optionalFields writes a constructor without the tagged fields and a with-method for each of them.
// Code that uses these still compiles when the schema gains a tagged field. It also writes a
// constructor for each shorter list of tagged fields, which was once the canonical one.
func (j *javaFile) optionalFields(l layout, params []string) {
	if len(l.Tagged) == 0 {
		return
	}
	var names []string
	for _, param := range params {
		names = append(names, strings.Fields(param)[1])
	}
	name, first := typeName(l.Name), len(l.Fields)
	for kept := range l.Tagged {
		arguments := slices.Clone(names)
		for i, f := range l.Tagged[kept:] {
			arguments[first+kept+i] = javaZero(f.typ)
		}
		if kept == 0 {
			j.p("  /** Omits the tagged fields. */")
		} else {
			j.p("  /** Omits the tagged fields after {@code %s}. */", names[first+kept-1])
		}
		given := strings.Join(slices.Concat(params[:first+kept], params[first+len(l.Tagged):]), ",")
		j.p("  public %s(%s) {", name, strings.ReplaceAll(given, "\n", "\n  "))
		j.p("    this(%s);\n  }\n", strings.Join(arguments, ", "))
	}
	for i, f := range l.Tagged {
		j.p("  /** Returns a copy with this tagged field set. */")
		j.p("  public %s with%s(%s) {", name, pascal(f.Name), strings.TrimSpace(params[first+i]))
		j.p("    return new %s(%s);\n  }\n", name, strings.Join(names, ", "))
	}
}

func (j *javaFile) commands(s *schema) {
	j.doc("", "The commands by number, with the versions that this client supports.",
		nil)
	j.p("public enum Command {")
	var all []string
	for _, versions := range s.versions() {
		if c := versions[0]; !c.Reserved {
			all = append(all, fmt.Sprintf("  %s(%d, %d, %d, %v)", c.Name, c.Number, c.Version,
				versions[len(versions)-1].Version, !c.Unserved))
		}
	}
	j.p(`%s;

  /** The command number, without the response bit. */
  public final int number;

  /** The lowest version that this client supports. */
  public final int versionMin;

  /** The highest version that this client supports. */
  public final int versionMax;

  /** Whether brokers implement the command. */
  public final boolean served;

  Command(int number, int versionMin, int versionMax, boolean served) {
    this.number = number;
    this.versionMin = versionMin;
    this.versionMax = versionMax;
    this.served = served;
  }
}`, strings.Join(all, ",\n"))
}

func (j *javaFile) codes(s *schema) {
	j.doc("", "The error codes. Numbers are never reused.", nil)
	j.p("public enum Code {")
	for i, e := range s.errors {
		if i > 0 {
			j.p("")
		}
		j.doc("  ", e.Doc, nil)
		j.p("  %s(%d, %v, %q)%s", e.Name, e.Number, e.Retriable, e.Text,
			map[bool]string{true: ";", false: ","}[i == len(s.errors)-1])
	}
	j.p(`
  /** The code's number on the wire. */
  public final int number;

  /** Whether the same request may succeed later. */
  public final boolean retriable;

  /** The default error text. */
  public final String text;

  Code(int number, boolean retriable, String text) {
    this.number = number;
    this.retriable = retriable;
    this.text = text;
  }

  /** Returns whether the error's cause can end without a change to the application. */
  public boolean temporary() {
    return switch (this) {
%s
      default -> false;
    };
  }
}`, strings.Join(s.temporaryCodes(func(name string) string { return "      case " + name + " -> true;" }), "\n"))
}

func (j *javaFile) messages(s *schema) {
	j.doc("", "The codec of each message, keyed by its name in the golden vectors.", nil)
	j.p(`public final class Messages {
  private Messages() {}

  /**
   * The decoder and encoder of a message.
   *
   * @param read decodes a payload
   * @param write encodes a payload
   */
  public record Codec<T>(Function<Reader, T> read, BiConsumer<T, Writer> write) {}

  /** All messages. */
  public static final Map<String, Codec<?>> ALL =
      Map.ofEntries(`)
	names := s.messageNames()
	for i, pair := range names {
		name := typeName(pair[1])
		j.p("          Map.entry(%q, new Codec<>(%s::read, %s::write))%s", pair[0], name, name,
			map[bool]string{true: ");", false: ","}[i == len(names)-1])
	}
	j.p("}")
}
