package consensus

import (
	"github.com/pulsemq/pulsemq/core"
	"go.etcd.io/raft/v3/raftpb"
)

// toRaft converts entries to raft's type.
func toRaft(entries []Entry) []*raftpb.Entry {
	list := make([]*raftpb.Entry, len(entries))
	for i, e := range entries {
		kind := raftpb.EntryNormal
		if e.Kind == EntryMembers {
			kind = raftpb.EntryConfChangeV2
		}
		list[i] = &raftpb.Entry{Index: new(uint64(e.Index)), Term: new(uint64(e.Term)),
			Type: kind.Enum(), Data: e.Payload}
	}
	return list
}

// fromRaft is the inverse of toRaft.
func fromRaft(entries []*raftpb.Entry) []Entry {
	list := make([]Entry, len(entries))
	for i, e := range entries {
		kind := EntryCommand
		switch {
		case e.GetType() != raftpb.EntryNormal:
			kind = EntryMembers
		case len(e.Data) == 0:
			kind = EntryNoop
		}
		list[i] = Entry{Index: core.Index(e.GetIndex()), Term: core.Term(e.GetTerm()), Kind: kind,
			Payload: e.Data}
	}
	return list
}
