// Package integration tests the client packages against real nodes. These tests are in a package of their own
// because go mod tidy follows the tests of imported packages, and would add the server's dependencies to the
// go.sum of every user.
package integration
