package netio

// tasksMax bounds the functions that wait for a reactor's next turn.
const tasksMax = 256

// Post has a function run on the reactor's thread at its next turn. Any goroutine may call it. It
// returns false when too many wait already.
func (r *Reactor) Post(task func()) bool {
	select {
	case r.tasks <- task:
		r.links[0].Reactor.Kick()
		return true
	default:
		return false
	}
}

// runTasks runs what was posted before this turn. Without a task it costs one load.
func (r *Reactor) runTasks() {
	for range len(r.tasks) {
		(<-r.tasks)()
	}
}
