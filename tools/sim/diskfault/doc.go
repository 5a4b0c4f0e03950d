// Package diskfault tests that a failed operation of a disk or a bucket never destroys data.
//
// A scene is a short script that makes the broker run one kind of background job or recovery. The test plays
// each scene once to list its operations. It then replays the scene for each operation and each pattern of
// failure, and compares the broker with a model of what the clients were told. See tools/sim/README.md.
package diskfault
