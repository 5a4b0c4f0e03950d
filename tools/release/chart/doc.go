// Package chart tests the Helm chart with real brokers and without Kubernetes. deploy/check runs it
// as root, in its own network and mount namespaces.
package chart
