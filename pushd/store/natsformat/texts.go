package natsformat

import "strings"

// IsWriteError reports whether a line of the server's log or health report says that a write has failed.
func (Format) IsWriteError(text string) bool { return strings.Contains(text, "write error") }

// IsOpenError reports whether a fatal error or a line of the health report says that the server cannot open its files.
func (Format) IsOpenError(text string) bool {
	return strings.Contains(text, "Can't start JetStream") || strings.Contains(text, "stream assignment error")
}

// LacksRaftGroup reports whether a line of the health report says that a stream runs without its Raft group. That is
// normal while the group opens, but it is also all that remains of an error if the stream's assignment was an update.
func (Format) LacksRaftGroup(text string) bool { return strings.Contains(text, "group node missing") }

// IsExpectedWarning reports whether a warning is about the TLS settings that the engine chooses on purpose.
func IsExpectedWarning(text string) bool {
	return strings.Contains(text, "TLS Handshake First") || strings.Contains(text, "chain and hostname")
}

// LacksSpace reports whether JetStream has refused a stream's size. The error code is not enough,
// because a cluster uses one code for all the reasons why it cannot place a stream.
func LacksSpace(err error) bool {
	return err != nil && strings.Contains(err.Error(), "insufficient storage")
}

// UnreadableBlock returns the stream and the file of a warning which says that the server cannot parse a block. The server then
// cuts the block off. Its API reports that only together with a list of all deleted messages.
func (Format) UnreadableBlock(warning string) (stream, path string, ok bool) {
	_, rest, _ := strings.Cut(warning, "] indexCacheBuf corrupt record state in ")
	path, _, ok = strings.Cut(rest, ": dlen ")
	return streamOf(path), path, ok
}
