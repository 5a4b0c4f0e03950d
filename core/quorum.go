package core

import "fmt"

// DesiredVoters returns how many metadata voters a cluster should have. racks has the rack of each
// node, and "" counts as a rack of its own.
func DesiredVoters(level Level, racks []string) int {
	switch nodes := len(racks); {
	case nodes < 3:
		return 1
	case nodes < 5, nodes < 7 && level < LevelSafeguards: // a 0.2 controller must agree
		return 3
	case level < LevelSafeguards:
		return 5
	}
	// Five voters survive the loss of a rack only if no rack has more than two of them. Where that
	// is impossible, three voters in three racks are safer.
	inRack, distinct, seats := map[string]int{}, 0, 0
	for _, rack := range racks {
		if inRack[rack]++; rack == "" || inRack[rack] == 1 {
			distinct++
		}
		if rack == "" || inRack[rack] <= 2 {
			seats++
		}
	}
	if distinct >= 3 && seats < 5 {
		return 3
	}
	return 5
}

// StopCheck collects the reasons why a node is not safe to stop. pulsectl and the HTTP probe fill
// it in from different sources, and so apply the same rules.
type StopCheck struct {
	// Problems is empty if the node is safe to stop.
	Problems []string
	// Temporary reports whether one of the problems ends when other nodes return or catch up.
	Temporary bool

	partitions int    // the number that would lose their majority
	first      string // the first such partition
}

// Quorum checks the metadata quorum. left is the number of other voters that are up.
func (c *StopCheck) Quorum(controller, isVoter bool, voters, left int) {
	switch {
	case !controller:
		c.Problems = append(c.Problems, "there is no controller, so leaders cannot move to other nodes")
		c.Temporary = true
	case isVoter && 2*left <= voters:
		c.Problems = append(c.Problems, fmt.Sprintf(
			"the metadata quorum would lose its majority: %d of %s would be left", left,
			plural(voters, "voter")))
		c.Temporary = c.Temporary || voters >= FactorAuto
	}
}

// Partition checks a partition that has a replica on the node. left is the number of other replicas
// that are up and in sync.
func (c *StopCheck) Partition(topic string, number uint32, replicas, left int) {
	if 2*left > replicas {
		return
	}
	if c.partitions++; c.partitions == 1 {
		c.first = fmt.Sprintf("partition %d of %s", number, topic)
	}
	c.Temporary = c.Temporary || replicas >= FactorAuto
}

// Finish adds the problem that sums up the partitions.
func (c *StopCheck) Finish() {
	if c.partitions > 0 {
		c.Problems = append(c.Problems, fmt.Sprintf(
			"%s would not have a majority of replicas in sync; the first is %s",
			plural(c.partitions, "partition"), c.first))
	}
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
