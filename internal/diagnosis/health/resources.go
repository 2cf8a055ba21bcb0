package health

import (
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// A node may crash CrashesMax times in CrashWindow before that counts as a crash loop.
const (
	CrashesMax  = 2
	CrashWindow = 15 * time.Minute
)

// crashProofMin is the shortest run that ends a crash loop. A shorter run between two crashes begins one.
const crashProofMin = time.Minute

// packetLoss also looks at all connections, because a few clients on bad networks may be the only busy ones.
func packetLoss(s, _ *pushdapi.Stats) string {
	const lossyMin, sampleMin = 3, 40
	p := s.PacketLoss
	if s.Shadow || p.Lossy < lossyMin || 4*p.Lossy <= max(p.Sampled, min(s.Connections.Total, sampleMin)) {
		return ""
	}
	if 2*p.Stuck > p.Lossy {
		return fmt.Sprintf("full-size packets do not reach %d of %d sampled clients, which suggests an MTU hole; allow ICMP or clamp the TCP MSS", p.Stuck, p.Sampled)
	}
	return fmt.Sprintf("packet loss delays the messages of %d of %d sampled clients; check the network and firewalls between them and the node", p.Lossy, p.Sampled)
}

// crashLoop ends when the node has been ready for clearly longer than it used to last between two crashes.
func crashLoop(s, _ *pushdapi.Stats) string {
	if s.State == "serving" && s.UptimeSeconds >= max(crashProofMin, 2*s.CrashInterval).Seconds() {
		return ""
	}
	if s.Crashes >= CrashesMax && s.OOMKills > 0 {
		return fmt.Sprintf("crashed or was killed %d times in %g minutes, and probably ran out of memory (%s on the machine in between); raise the memory limit of %s",
			s.Crashes, CrashWindow.Minutes(), units.Plural(s.OOMKills, "OOM kill"), units.Bytes(s.MemoryLimit.MaxBytes))
	}
	shortRun := s.CrashInterval > 0 && s.CrashInterval < crashProofMin
	return when(s.Crashes > CrashesMax || shortRun, "crashed or was killed %d times in %g minutes, and lost its clients each time; check its log and the OOM killer", s.Crashes, CrashWindow.Minutes())
}

// memoryLow ignores a machine that other programs have filled, because the OOM killer picks the largest process.
func memoryLow(s, _ *pushdapi.Stats) string {
	m := s.MemoryLimit
	return when(nearlyAll(m.UsedBytes, m.MaxBytes) && s.Memory.RSSBytes > m.UsedBytes/4,
		"%s of %s of memory is used; raise the limit or add a node before the process is killed", units.Bytes(m.UsedBytes), units.Bytes(m.MaxBytes))
}
