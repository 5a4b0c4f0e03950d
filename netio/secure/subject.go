package secure

import (
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"
)

// attributeNames has the attribute types that RFC 2253 names.
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET",
	"2.5.4.10": "O", "2.5.4.11": "OU", "0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// attributeSET is one part of a distinguished name. Package asn1 needs the suffix.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// distinguishedName formats a certificate's subject as Java does, and therefore as it appears in Kafka's
// ACLs. pkix.Name.String would reorder the attributes, and it names other types.
func distinguishedName(subject []byte) (string, error) {
	var sets []attributeSET
	if _, err := asn1.Unmarshal(subject, &sets); err != nil {
		return "", err
	}
	var parts []string
	for _, set := range slices.Backward(sets) {
		var attributes []string
		for _, a := range set {
			name, known := attributeNames[a.Type.String()]
			if !known {
				name = a.Type.String()
			}
			var text string
			if _, err := asn1.Unmarshal(a.Value.FullBytes, &text); known && err == nil {
				text = escapeAttribute(text)
			} else {
				text = "#" + hex.EncodeToString(a.Value.FullBytes)
			}
			attributes = append(attributes, name+"="+text)
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return strings.Join(parts, ","), nil
}

func escapeAttribute(text string) string {
	first, end := len(text)-len(strings.TrimLeft(text, " ")), len(strings.TrimRight(text, " "))
	var b strings.Builder
	for i, c := range text {
		if i < first || i >= end || strings.ContainsRune(`,=+<>#;"\`, c) {
			b.WriteByte('\\')
		}
		b.WriteRune(c)
	}
	return b.String()
}
