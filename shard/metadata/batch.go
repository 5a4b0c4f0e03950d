package metadata

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// APPLY_CHANGES is served in two steps. The partitions first count the harm of each risky item, and check each new
// filter (batch_checks.go). In one turn, the items are then planned on a copy of the state, and their commands are proposed
// as one cluster.Batch. The batch's basis ensures that no other request has changed its topics and groups meanwhile.

// problemTextBytesMax limits the error texts in one response.
const problemTextBytesMax = 1 << 20

// batch is an APPLY_CHANGES request that is being judged.
type batch struct {
	service *Service
	request mail.Request
	body    *mail.Batch
	quota   *mail.Quota

	problems  []proto.ChangeProblem
	textBytes int // of the problems
}

func (s *Service) startBatch(r *mail.Request, body *mail.Batch) *proto.Error {
	if err := s.checkBatchLimits(body.Items); err != nil {
		return err
	}
	b := &batch{service: s, request: *r, body: body}
	if len(body.Problems) == 0 { // a reviewer's quota says nothing about the principal that will make the changes
		b.quota = s.quota
	}
	if !body.ValidateOnly {
		if err := s.state.Allowed(new(cluster.Batch)); err != nil {
			return err
		}
	}
	for _, p := range body.Problems {
		b.addProblem(int(p.Item), &p.Error)
	}
	b.newChecks().advance()
	return nil
}

func (b *batch) addProblem(index int, err *proto.Error) {
	if err == nil {
		return
	}
	p := proto.ChangeProblem{Item: int32(index), Error: *err}
	if b.textBytes += len(err.Text); b.textBytes > problemTextBytesMax {
		p.Error.Text = ""
	}
	b.problems = append(b.problems, p)
}

// decide proposes the batch, or responds with its problems.
func (b *batch) decide() *proto.Error {
	s := b.service
	basis := s.state.BasisOf(b.body.MetadataEpoch, b.body.Parts())
	if err := s.state.CheckBasis(&basis); err != nil {
		return err
	}
	command := b.plan()
	command.Basis = basis
	if size := len(cluster.AppendCommand(nil, command)); size > proto.ChangesBytesMax {
		return proto.ChangesTooLarge(size)
	}
	b.addProblem(proto.WholeResult, s.checkMemory(command))
	slices.SortStableFunc(b.problems, func(a, b proto.ChangeProblem) int { return cmp.Compare(a.Item, b.Item) })
	response := &proto.ApplyChangesResponse{Problems: b.problems, MetadataEpoch: s.state.Epoch()}
	if b.body.ValidateOnly || len(b.problems) > 0 || len(command.Commands) == 0 {
		s.shard.Reply(&b.request, response)
		return nil
	}
	return s.submit(newChange(s, &b.request, command, response, b.body.TimeoutMs))
}

// plan returns the commands of the valid items, and adds the problems of the others.
func (b *batch) plan() *cluster.Batch {
	d := b.service.newDraft(b.quota)
	if !b.body.CountOnly {
		for _, item := range b.body.Items {
			b.addProblem(item.Index, d.add(item.Request))
		}
	}
	alteration, _ := b.body.Access.(*access.Alteration)
	if alteration == nil {
		return &d.batch
	}
	if err := d.add(alteration); err != nil {
		_, errs := access.Of(d.state.View()).Preview(alteration)
		for i, index := range b.body.AccessIndexes {
			b.addProblem(index, errs[i])
		}
		if len(errs) == 0 {
			b.addProblem(proto.WholeResult, err)
		}
	}
	return &d.batch
}
