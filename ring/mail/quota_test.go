package mail

import (
	"reflect"
	"testing"
)

func TestGroupCountCrossesNodes(t *testing.T) {
	scope := Scope{Names: []string{"*", "=a"}, Prefixes: []string{"", "shop."}}
	sent := Message{Kind: MessageCountGroups, Partition: 7, Body: AppendGroupCount(nil, "g", &scope)}
	got, err := ParseMessage(sent.Kind, Address{}, Address{}, sent.AppendBody(nil))
	if group, parsed := ParseGroupCount(got.Body); err != nil || got.Partition != 7 || group != "g" ||
		!reflect.DeepEqual(parsed, scope) {
		t.Errorf("got partition %d, group %q, scope %+v, error %v", got.Partition, group, parsed, err)
	}
}
