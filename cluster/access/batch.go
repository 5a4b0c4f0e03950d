package access

import "github.com/pulsemq/pulsemq/proto"

// Preview returns the policy that an alteration would produce without its invalid changes, and the errors of those by
// their index. Unlike Apply, it doesn't judge the result as a whole, so the policy must never be put into effect.
func (p *Policy) Preview(a *Alteration) (*Policy, map[int]*proto.Error) {
	x, errs := p.newExpansion(a), map[int]*proto.Error{}
	for i, c := range a.Changes {
		if x.expand(c); x.err != nil {
			errs[i], x.err = x.err, nil
		}
	}
	x.finish(p)
	return new(x.Policy), errs
}
