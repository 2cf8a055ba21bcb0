package engine

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"
)

// Format does the jobs that depend on the private files and texts of nats-server. Package
// pushd/store/natsformat implements it, and describes the methods. root is the server's store directory.
type Format interface {
	StreamsDir(root string) string
	StreamConfigs(root string) []jetstream.StreamConfig
	HasClusterState(root string) bool
	MakeStandalone(root string) error
	FindDamage(root string, replica bool, proceed func() bool) map[string]error
	VerifyBlock(path string) (stream string, damage error)
	RecordStop(root string) error
	FindMissing(root string) map[string]error
	ForgetStop(root string) error
	NeedsSalvage(finding error) bool
	Salvage(root, stream string) error
	SalvageLogs(root string) error
	ConfigDamaged(root, stream string) bool
	RestoreConfig(root, stream string, text []byte) error
	BlockSizes(root, stream string) (map[string]int64, error)
	HasIndex(root, stream string) bool
	RemoveIndex(root, stream string) error
	ReservePositions(root, stream string, last uint64) error
	Wipe(ctx context.Context, root string, streams []string, firstNeeded map[string]uint64,
		covers func(stream string, seq uint64, subject, payload []byte) bool) error
	FinishWipe(root string) error
	UnreadableBlock(warning string) (stream, path string, ok bool)
	CutOff(path string) error
	IsOpenError(text string) bool
	LacksRaftGroup(text string) bool
	IsWriteError(text string) bool
}
