//go:build !fewpartitions

package partition

// Count is the number of common partitions. It is prime, so that any step size visits all of them, and
// gives each of 1,000 nodes 16 or 17. It is part of the protocol between nodes.
const Count = 16381
