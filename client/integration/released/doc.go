// Package released keeps small programs that were written for each release of the Go libraries. Its tests run them with
// the current libraries against a node.
package released
