// Package restoring defines the mark of a topic that pulsectl restore has not finished. A restore uses a mirror's
// settings for its progress, so the mirror commands must recognize such a topic and leave it alone.
package restoring

// Problem is the value of mirror.problem while a topic is incomplete. It also raises an alert.
const Problem = "pulsectl restore has not finished this topic; if it has stopped, run it again"
