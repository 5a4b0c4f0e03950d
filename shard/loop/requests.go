package loop

// turnBudget is what is left of a turn's limits on requests.
type turnBudget struct{ requests, bytes int }

func (b *turnBudget) spent() bool { return b.requests <= 0 || b.bytes <= 0 }

// receiveRequests takes requests from the reactors in turn, requestsPerBatch at a time, until their
// rings are empty or the turn's budget is spent. The next turn continues with the next reactor.
func (l *Loop) receiveRequests() (count, polls int) {
	budget := turnBudget{requestsPerTurn, bytesPerTurn}
	for more := true; more; {
		more = false
		for range l.links {
			if budget.spent() {
				return count, polls
			}
			taken, polled := l.receive(l.links[l.nextLink], &budget)
			count, polls = count+taken, polls+polled
			more = more || taken == requestsPerBatch
			if l.nextLink++; l.nextLink == len(l.links) {
				l.nextLink = 0
			}
		}
	}
	return count, polls
}
