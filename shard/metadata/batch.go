package metadata

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// APPLY_CHANGES is served in two steps. The partitions first count the harm of each risky item, and check each new
// filter. In one turn, the items are then planned on a copy of the state, and their commands are proposed as one
// cluster.Batch. The batch's basis ensures that no other request has changed its topics and groups meanwhile.

// problemTextBytesMax limits the error texts in one response.
const problemTextBytesMax = 1 << 20

// lateCountTime is the time for each further count once an unavailable partition has used up the deadline.
const lateCountTime = time.Second

// batch is an APPLY_CHANGES request that is being judged.
type batch struct {
	service  *Service
	request  mail.Request
	body     *mail.Batch
	quota    *mail.Quota
	deadline int64 // for all counts

	uncounted []mail.BatchItem
	unchecked []mail.BatchItem // their filters
	problems  []proto.ChangeProblem
	textBytes int // of the problems
}

func (s *Service) startBatch(r *mail.Request, body *mail.Batch) *proto.Error {
	if err := s.checkBatchLimits(body.Items); err != nil {
		return err
	}
	b := &batch{service: s, request: *r, body: body, deadline: s.countDeadline(body.TimeoutMs), uncounted: body.Items}
	if !body.CountOnly {
		b.unchecked = body.Items
	}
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
	return b.countHarm()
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

// countHarm starts the next count, which calls it again. After the last one, it checks the filters.
func (b *batch) countHarm() *proto.Error {
	s := b.service
	for len(b.uncounted) > 0 {
		item := b.uncounted[0]
		b.uncounted = b.uncounted[1:]
		risky := s.unconfirmedRisks(item.Request)
		if !risky.hasRisks() {
			continue
		}
		preview := b.body.ValidateOnly || len(b.body.Problems) > 0
		deadline := max(b.deadline, s.shard.Now+int64(lateCountTime))
		return s.startCount(&b.request, risky, preview, deadline, func(_ *mail.Request, harm string) *proto.Error {
			if harm != "" {
				b.addProblem(item.Index, proto.CodeUnconfirmedDataLoss.Errorf("%s", harm))
			}
			return b.countHarm()
		})
	}
	return b.checkFilters()
}

// checkFilters starts the next check of a filter, which calls it again. After the last one, it decides the request.
func (b *batch) checkFilters() *proto.Error {
	s := b.service
	for len(b.unchecked) > 0 {
		item := b.unchecked[0]
		b.unchecked = b.unchecked[1:]
		alter, isGroup := item.Request.(*proto.AlterQueueRequest)
		if !isGroup || s.filterToCheck(alter) == "" {
			continue
		}
		if !s.canCheckFilter() {
			return errOverloaded
		}
		s.checkFilter(&b.request, alter.Group, s.filterToCheck(alter), func(err *proto.Error) {
			if err == nil || err.Code == proto.CodeInvalidConfig {
				b.addProblem(item.Index, err)
				err = b.checkFilters()
			}
			if err != nil {
				s.shard.Reject(&b.request, err)
			}
		})
		return nil
	}
	return b.decide()
}

// unconfirmedRisks returns the risks of a request that doesn't allow data loss. An invalid request has none.
func (s *Service) unconfirmedRisks(request proto.Message) (risky riskyChange) {
	switch r := request.(type) {
	case *proto.AlterTopicRequest:
		if !r.AllowDataLoss {
			risky, _ = s.riskyTopicChange(r) // planning the change reports the error
		}
	case *proto.AlterQueueRequest:
		if !r.AllowDataLoss {
			risky = s.riskyGroupChange(r)
		}
	}
	return risky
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
