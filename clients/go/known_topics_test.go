package pulsemq

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestALongListOfTopicsNeedsFewRequests(t *testing.T) {
	broker, member := fakebroker.New(1), &memberConfig{topics: []string{"missing"}}
	defer broker.Close()
	for i := range 200 {
		member.topics = append(member.topics, fmt.Sprint("table-", i))
		broker.Create(member.topics[i+1], 2)
	}
	client, err := Connect(t.Context(), broker.Addresses())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	known, absent := client.lookAround(t.Context(), "g", member, true)
	if len(known) != 200 || known["table-199"].partitions != 2 || !slices.Equal(absent, []string{"missing"}) {
		t.Errorf("%d topics are known, and %v are absent", len(known), absent)
	}
	if n := broker.Requests(proto.CommandMetadata) + broker.Requests(proto.CommandDescribeTopic); n > 10 {
		t.Errorf("the member sent %d requests", n)
	}
}
