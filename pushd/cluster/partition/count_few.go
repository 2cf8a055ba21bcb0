//go:build fewpartitions

package partition

// Count is small for long runs of the simulator, which otherwise spends most of its time on moving
// empty partitions. A node that is built this way cannot work with other nodes.
const Count = 127
