package loop

import "github.com/pulsemq/pulsemq/cluster"

// The startup steps that all shards take together.
const (
	stepPartitions = iota // every journal is replayed and the metadata recovered
	stepServe             // every partition is open
	stepCount
)

// steps keeps the shards' startup in lockstep. After each step, a shard waits at a barrier (a gate)
// until all shards have reported their results.
type steps struct {
	shards  int
	results chan error
	gates   [stepCount]chan struct{}
	quit    chan struct{}

	// The metadata is written before the shards start opening their partitions, and only read after
	// that.
	metadata *cluster.Metadata
}

func newSteps(shards int) *steps {
	s := &steps{shards: shards, results: make(chan error, shards*(stepCount+1)),
		quit: make(chan struct{})}
	for i := range s.gates {
		s.gates[i] = make(chan struct{})
	}
	return s
}

// done reports a shard's result of its step.
func (s *steps) done(err error) { s.results <- err }

// await waits at a gate. It returns false if startup was abandoned.
func (s *steps) await(step int) bool {
	select {
	case <-s.gates[step]:
		return true
	case <-s.quit:
		return false
	}
}

// abandoned reports whether startup was abandoned. Long steps poll it.
func (s *steps) abandoned() bool {
	select {
	case <-s.quit:
		return true
	default:
		return false
	}
}

// wait collects the results of all shards. It returns the first failure, or ErrStopped if stop is
// closed first.
func (s *steps) wait(stop <-chan struct{}) error {
	for range s.shards {
		select { // a stop takes priority over available results
		case <-stop:
			return ErrStopped
		default:
		}
		select {
		case err := <-s.results:
			if err != nil {
				return err
			}
		case <-stop:
			return ErrStopped
		}
	}
	return nil
}

func (s *steps) open(step int) { close(s.gates[step]) }

func (s *steps) abandon() { close(s.quit) }
