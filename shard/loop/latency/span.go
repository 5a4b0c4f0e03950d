package latency

// span is the monotonic time range [from, to). It is empty if to is not after from.
type span struct{ from, to int64 }

func (s span) length() int64 { return max(s.to-s.from, 0) }

func (s span) intersect(other span) span { return span{max(s.from, other.from), min(s.to, other.to)} }

// spans holds the newest spans, in the order in which they ended. A new span replaces the oldest.
type spans struct {
	ring  [64]span
	added uint
}

func (s *spans) add(newest span) {
	s.ring[s.added%uint(len(s.ring))] = newest
	s.added++
}

// back returns the span that was added n before the newest, or the zero span.
func (s *spans) back(n uint) span {
	if n >= min(s.added, uint(len(s.ring))) {
		return span{}
	}
	return s.ring[(s.added-1-n)%uint(len(s.ring))]
}

// during returns the total and the longest time for which the spans overlap a period.
func (s *spans) during(period span) (total, longest int64) {
	for n := uint(0); s.back(n).to > max(period.from, 0); n++ {
		overlap := s.back(n).intersect(period).length()
		total, longest = total+overlap, max(longest, overlap)
	}
	return total, longest
}
