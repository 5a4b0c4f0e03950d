// Package accesstest writes ACLs for tests in a short form.
package accesstest

import (
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// ACLs parses texts such as "deny User:alice read on topic:orders.* from 10.0.0.1".
func ACLs(texts ...string) (acls []proto.AccessACL) {
	for _, text := range texts {
		words := strings.Fields(text + " from *")
		resource, name, named := strings.Cut(words[4], ":")
		a := proto.AccessACL{Deny: words[0] == "deny", Principal: words[1], Name: name, Host: words[6],
			Operation: parse[proto.ACLOperation](words[2]), Resource: parse[proto.ACLResource](resource)}
		if !named {
			a.Name = "kafka-cluster"
		} else if name != "*" {
			a.Name, a.Prefix = strings.CutSuffix(name, "*")
		}
		acls = append(acls, a)
	}
	return acls
}

// Changes returns the changes that add or remove ACLs.
func Changes(op proto.AccessOp, texts ...string) (changes []proto.AccessChange) {
	for _, a := range ACLs(texts...) {
		changes = append(changes, proto.AccessChange{Op: op, ACL: &a})
	}
	return changes
}

func parse[T ~uint8](name string) T {
	for value := range T(32) {
		if fmt.Sprint(value) == name {
			return value
		}
	}
	panic("unknown operation or resource type: " + name)
}
