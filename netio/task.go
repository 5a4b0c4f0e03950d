package netio

// tasksMax bounds the functions that wait for a reactor's next turn.
const tasksMax = 256

// Post queues a function to run on the reactor's thread in its next turn. Any goroutine may call
// it. It returns false if the queue is full.
func (r *Reactor) Post(task func()) bool {
	select {
	case r.tasks <- task:
		r.links[0].Reactor.Kick()
		return true
	default:
		return false
	}
}

// runTasks runs the tasks that were posted before this turn. If there are none, it costs only one
// memory read.
func (r *Reactor) runTasks() {
	for range len(r.tasks) {
		(<-r.tasks)()
	}
}
